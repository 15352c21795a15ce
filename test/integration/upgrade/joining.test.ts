// A member without data joins a cluster of a release whose leaders do not add members automatically: it waits, and
// changes nothing, until a member of the current build leads.
//
// Runs: nightly, long
import t from 'tap'
import type { ClusterMember } from '../../support/cluster.js'
import type { MemberListResponse } from '../../support/messages.js'
import { waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'
import { buildRelease, cannotBuild } from './build-release.js'

const RELEASE = 'aa2450f'

t.test(`waits while a member of ${RELEASE} leads`, { skip: cannotBuild(RELEASE) }, async (t) => {
  const workbench = new Workbench(t)
  const released = buildRelease(RELEASE, workbench.directory())
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 3, mainPaths: [released, released, released] })
  const [first, second, third] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  const members = async (): Promise<MemberListResponse['members']> =>
    (await first.client.call<MemberListResponse>('Cluster/MemberList')).members
  const before = await members()
  await third.kill()
  third.wipe()
  third.launch({ mainPath: undefined, state: 'auto' })
  await waitFor('the reason', () => third.log.includes('the leader may be of etcd or an older release'), {
    detail: () => third.log.slice(-3000),
  })
  t.same(await members(), before, 'the membership is as it was')
  await second.terminate()
  await second.start({ mainPath: undefined })
  const targetID = await second.id()
  await waitFor('a leader of the current build', async () => {
    const leader = await cluster.leader([first, second])
    if (leader !== second) await leader.client.attempt('Maintenance/MoveLeader', { targetID }, { timeoutMs: 5_000 })
    return leader === second
  })
  await third.ready()
  await waitFor('three voters', async () => (await members()).filter(({ isLearner }) => !isLearner).length === 3)
  t.equal((await members()).length, 3)
  const hashes = await cluster.hashes()
  t.equal(new Set(hashes.map(({ hash }) => hash)).size, 1, 'equal hashes')
})
