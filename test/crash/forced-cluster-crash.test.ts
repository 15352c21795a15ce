// --force-new-cluster on a disk that loses unsynced data: after a crash at any step the cluster is either the old one
// or this member alone, and using the flag again completes the change.
//
// Runs: computing
import t from 'tap'
import { Membership, RowBuffer, replayMembership } from '#src/core/apply/index.ts'
import { type ClusterId, type MemberId, index, term } from '#src/base/index.ts'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { type LogEntry, type RecoveredLog, silentLogger } from '#src/env/index.ts'
import { forceNewCluster, withoutInterruptedForce } from '#src/member/index.ts'
import { encodeMemberJson, etcdserverpb, raftpb } from '#src/proto/index.ts'
import { commitImpliedByConfChanges } from '#src/core/raft/log.ts'
import { createWal, openWal } from '#src/storage/index.ts'
import { SimFileSystem, untilCrash } from '../support/sim-file-system.ts'

const WAL = '/data/member/wal'
const SNAP = '/data/member/snap'
const OWN = 1n as MemberId
const IDS = { memberId: OWN, clusterId: 9n as ClusterId }
const OPTIONS = { clock: { monotonicMs: () => 0 }, logger: silentLogger, segmentBytes: 8192 }
const SIZE = 5
const COMMIT = 7

const addition = (id: number): LogEntry => {
  const change = new raftpb.ConfChange()
  const member = { id: BigInt(id) as MemberId, peerUrls: [`http://${id}`], isLearner: false, name: '', clientUrls: [] }
  change.nodeId = member.id
  change.context = Buffer.from(encodeMemberJson(member))
  return { type: 1, term: term(1), index: index(id), data: raftpb.ConfChangeCodec.encode(change) }
}
const normal = (at: number): LogEntry => {
  const request = new etcdserverpb.InternalRaftRequest()
  request.put = Object.assign(new etcdserverpb.PutRequest(), { key: Buffer.from(`k${at}`) })
  return { type: 0, term: term(1), index: index(at), data: etcdserverpb.InternalRaftRequestCodec.encode(request) }
}

/** The last two are not known to be committed. */
const ENTRIES = [...Array.from({ length: SIZE }, (_, i) => addition(i + 1)), ...[6, 7, 8, 9].map(normal)]
const LAST = ENTRIES.length

const prepare = async (fs: SimFileSystem): Promise<void> => {
  await fs.makeDirectory(SNAP)
  const wal = await createWal(fs, WAL, SNAP, IDS, OPTIONS)
  await wal.append({ term: term(1), vote: OWN, commit: index(COMMIT) }, ENTRIES)
  await wal.close()
}

const force = async (fs: SimFileSystem): Promise<void> => {
  const { wal, recovered } = await openWal(fs, WAL, SNAP, OPTIONS)
  const nothing = { applied: { index: index(0), term: term(0) }, membership: new Membership(new RowBuffer(), 1) }
  const openedLog = withoutInterruptedForce({ ...IDS, log: wal, recovered, isNew: false, remotes: [] }, index(0))
  await forceNewCluster(openedLog, nothing, silentLogger)
  await wal.close()
}

/**
 * Returns the cluster that a start without the flag finds: from the entries that are committed, or that later entries
 * prove to be.
 */
const clusterIn = ({ entries, hardState }: RecoveredLog): number => {
  const membership = new Membership(new RowBuffer(), 1)
  const commit = Math.max(hardState.commit, commitImpliedByConfChanges(entries))
  const committed = entries.filter((entry) => entry.index <= commit)
  replayMembership(membership, committed, silentLogger)
  return membership.size
}

const read = async (fs: SimFileSystem): Promise<RecoveredLog> => {
  const { wal, recovered } = await openWal(fs, WAL, SNAP, OPTIONS)
  await wal.close()
  return withoutInterruptedForce({ ...IDS, log: wal, recovered, isNew: false, remotes: [] }, index(0)).recovered
}

t.test('survives a crash at any step', async (t) => {
  const sizes = new Set<number>()
  let moments = 0
  for (const seed of seedsToRun(8)) {
    for (let crashAt = 1, over = false; !over; crashAt++) {
      const fs = new SimFileSystem({ random: seededRandom(seed) })
      await prepare(fs)
      fs.crash({ random: seededRandom(seed), crashAt })
      over = await untilCrash(force(fs))
      fs.crash({ random: seededRandom(seed + crashAt) })
      const left = clusterIn(await read(fs))
      sizes.add(left)
      if (over && left !== 1) t.fail(`seed ${seed}: ${left} members after it was done`)
      await force(fs)
      fs.crash({ random: seededRandom(seed) })
      const recovered = await read(fs)
      if (clusterIn(recovered) !== 1) t.fail(`seed ${seed}, crash at ${crashAt}: ${clusterIn(recovered)} members`)
      if (recovered.hardState.commit !== LAST + SIZE - 1) t.fail(`commit ${recovered.hardState.commit}`)
      const kept = recovered.entries.slice(0, LAST).map(({ data }) => Buffer.from(data).toString('latin1'))
      if (kept.join() !== ENTRIES.map(({ data }) => Buffer.from(data).toString('latin1')).join())
        t.fail('entries were lost')
      moments++
    }
  }
  t.same([...sizes].sort(), [1, SIZE])
  t.ok(moments > 30, `${moments} moments`)
})
