import t from 'tap'
import type { ClusterId } from '../../base/index.ts'
import { index, term } from '../../base/index.ts'
import { silentLogger } from '../../env/index.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { raftpb } from '../../proto/index.ts'
import { type PeerSnapshotParts, PeerSnapshots, type PeerSnapshotsOptions } from './peer-snapshots.ts'
import { SnapshotLost, SwitchedBackend } from '../index.ts'

t.test('an installation is in progress until it has ended, also with a failure', async (t) => {
  const gauge: number[] = []
  const backend = new MemoryBackend()
  // Only the options that an installation without a store uses.
  const work = new PeerSnapshots({
    clusterId: 5n as ClusterId,
    logger: silentLogger,
    state: { machine: { applied: { index: index(3), term: term(1) }, adopt: () => undefined } },
    snapshots: {
      store: { directory: 'store', backend },
      switched: new SwitchedBackend(backend),
    } as Partial<PeerSnapshotParts> as PeerSnapshotParts,
    installing: { set: (value: number) => gauge.push(value) },
  } as unknown as PeerSnapshotsOptions)
  const snapshot = new raftpb.Snapshot()
  snapshot.metadata = new raftpb.SnapshotMetadata()
  snapshot.metadata.index = index(10)
  snapshot.metadata.term = term(2)
  const installed = t.rejects(work.install(snapshot), SnapshotLost)
  t.same(gauge, [1])
  await installed
  t.same(gauge, [1, 0])
  await work.close()
})
