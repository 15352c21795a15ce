// A removed member exits with a code that makes supervisors restart it, and then joins by itself.
// test/sim/joining.test.ts has the scenarios that need no process.
import t from 'tap'
import { matches } from '#support/match.ts'
import type { Cluster, ClusterMember } from '../support/cluster.ts'
import type { MemberListResponse } from '../support/messages.ts'
import { waitFor } from '../support/wait.ts'
import { Workbench } from '../support/workbench.ts'

t.setTimeout(0)

/** Resolves once exactly the members with these names are there, all as voters. */
const settled = (by: ClusterMember, names: readonly string[]): Promise<void> =>
  waitFor(
    `voters ${names.join()}`,
    async () => {
      const list = await by.client.attempt<MemberListResponse>('Cluster/MemberList', {}, { timeoutMs: 10_000 })
      const members = list.ok ? list.value.members : []
      return (
        members.every(({ isLearner }) => !isLearner) &&
        members
          .map(({ name }) => name)
          .sort()
          .join() === names.join()
      )
    },
    { detail: () => `\n${by.log.slice(-3000)}` },
  ).then(() => undefined)

/** Starts a member that finds the cluster itself; its address may be new. */
const launch = (cluster: Cluster, member: ClusterMember): void =>
  member.launch({ initialCluster: cluster.initialCluster(), state: 'auto' })

t.test('a removed member that finds no peer at startup rejoins at the next start', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 3 })
  const [first, second, third] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  const ID = await third.id()
  await third.kill()
  await first.client.call('Cluster/MemberRemove', { ID })
  await Promise.all([first.kill(), second.kill()])
  launch(cluster, third)
  await waitFor('its old data', () => third.log.includes('serving peer traffic'))
  for (const member of [first, second]) launch(cluster, member)
  // So that supervisors start it again.
  matches(t, await third.exited, { code: 1 })
  t.match(third.log, /removed from its cluster before it served; the next start joins it anew/)
  launch(cluster, third)
  await settled(first, ['m1', 'm2', 'm3'])
})
