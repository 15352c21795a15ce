// An archiver that was given one member continues when every member has been replaced.

import t from 'tap'
import { Archive, DirectoryStore, listTimelines, type TimelineRange } from '#src/backup/archive/index.ts'
import { seededRandom } from '#support/base.ts'
import { nodeFileSystem } from '#src/host/index.ts'
import { STEADY_LEADER } from '../../support/cluster.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { Archivers } from './archivers.ts'

t.test('learns the current members from the previous ones', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ size: 1, flags: STEADY_LEADER })
  const [first] = cluster.members
  const archivers = new Archivers(workbench, first!.endpoint, seededRandom(1))
  await archivers.following(archivers.start())
  const second = await cluster.join(first!, [first!])
  // The archiver learns the members within this time.
  await second.client.call('KV/Put', { key: Buffer.from('a'), value: Buffer.from('1') })
  await waitFor('a look at the members', () => archivers.log.includes(second.endpoint))
  await cluster.lead(second)
  const ID = await first!.id()
  // Refused until both have been connected for some seconds.
  await waitFor('the removal', async () => (await second.client.attempt('Cluster/MemberRemove', { ID })).ok, {
    intervalMs: 200,
  })
  await first!.exited
  const { header } = await second.client.call<{ header: { revision: string } }>('KV/Put', {
    key: Buffer.from('a'),
    value: Buffer.from('2'),
  })
  let spans: readonly TimelineRange[] = []
  await waitFor(
    'the last change',
    async () => {
      const store = new DirectoryStore({ fs: nodeFileSystem(), path: archivers.directory })
      spans = await listTimelines(await Archive.open(store))
      return spans[0]?.lastRevision === Number(header.revision)
    },
    { intervalMs: 200, detail: () => archivers.log },
  )
  t.equal(spans.length, 1, 'without a gap')
  t.match(archivers.log, /lost the cluster, trying the next member/)
  const snapshots = (): number => archivers.log.split('saved a full snapshot').length
  const before = snapshots()
  await waitFor('a snapshot of the new member', () => snapshots() > before, { detail: () => archivers.log })
})
