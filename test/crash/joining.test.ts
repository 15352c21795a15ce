// Members without data join a running cluster by themselves, while clients write and members are killed.
import t, { type Test } from 'tap'
import type { Cluster, ClusterMember } from '../support/cluster.js'
import { Ledger } from '../support/ledger.js'
import type { MemberListResponse } from '../support/messages.js'
import { READY_LINE } from '../support/server.js'
import { waitFor } from '../support/wait.js'
import { Workbench } from '../support/workbench.js'

t.setTimeout(0)

const LOAD = { valueBytes: 100, timeoutMs: 1000, pauseMs: 25 }

const membersOf = async ({ client }: ClusterMember): Promise<MemberListResponse['members']> =>
  (await client.call<MemberListResponse>('Cluster/MemberList')).members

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
    { timeoutMs: 90_000, detail: () => `\n${by.log.slice(-3000)}` },
  ).then(() => undefined)

/** Starts a member that finds the cluster itself; its address may be new. */
const launch = (cluster: Cluster, member: ClusterMember): void =>
  member.launch({ initialCluster: cluster.initialCluster(), state: 'auto' })

const checkData = async (t: Test, cluster: Cluster, ledger: Ledger): Promise<void> => {
  const hashes = await cluster.hashes()
  t.equal(new Set(hashes.map(({ hash }) => hash)).size, 1, 'equal hashes')
  t.same(await ledger.lostOn(cluster.running.at(-1)!), [], `all of ${ledger.size} writes`)
}

t.test('members that lose their disks one after the other rejoin, the leader included', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 3 })
  const ledger = new Ledger(LOAD)
  const writer = workbench.own(ledger.startWriting(cluster.members))
  const names = ['m1', 'm2', 'm3']
  const ids = new Set((await membersOf(cluster.members[0]!)).map(({ ID }) => ID))
  for (const _ of [1, 2]) {
    const lost = await cluster.leader()
    const beganMs = Date.now()
    await lost.kill()
    lost.wipe()
    launch(cluster, lost)
    await lost.ready()
    await settled(lost, names)
    t.comment(`note: voter again after ${Date.now() - beganMs} ms`)
    t.notOk(ids.has(await lost.id()), 'a new id')
    ids.add(await lost.id())
  }
  await writer.close()
  await checkData(t, cluster, ledger)
})

t.test('one member becomes three: two join at once, and are killed at each step', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 1 })
  const [first] = cluster.members as [ClusterMember]
  const others = [await cluster.prepare(), await cluster.prepare()]
  for (const member of others) launch(cluster, member)
  const [second] = others as [ClusterMember]
  for (const line of ['joined a running cluster', 'starting local member', READY_LINE]) {
    await waitFor(line, () => second.log.includes(line) || !second.running, { timeoutMs: 60_000 })
    t.ok(second.running, line)
    await second.kill()
    launch(cluster, second)
  }
  await settled(first, ['m1', 'm2', 'm3'])
  t.equal((await membersOf(first)).length, 3, 'no member was added twice')
})

t.test('a removed member that restarts with its old data rejoins', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 3 })
  const [first, , third] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  const ledger = new Ledger(LOAD)
  const writer = workbench.own(ledger.startWriting(cluster.members))
  const ID = await third.id()
  await third.terminate()
  await first.client.call('Cluster/MemberRemove', { ID })
  launch(cluster, third)
  await third.ready()
  t.match(third.log, /set the data of a removed member aside/)
  await settled(first, ['m1', 'm2', 'm3'])
  t.not(await third.id(), ID)
  await writer.close()
  await checkData(t, cluster, ledger)
})

t.test('a removed member that finds no peer at startup rejoins at the next start', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 3 })
  const [first, second, third] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  const ID = await third.id()
  await third.kill()
  await first.client.call('Cluster/MemberRemove', { ID })
  await Promise.all([first.kill(), second.kill()])
  launch(cluster, third)
  await waitFor('its old data', () => third.log.includes('serving peer traffic'), { timeoutMs: 60_000 })
  for (const member of [first, second]) launch(cluster, member)
  // So that supervisors start it again.
  t.match(await third.exited, { code: 1 })
  t.match(third.log, /removed from its cluster before it served; the next start joins it anew/)
  launch(cluster, third)
  await settled(first, ['m1', 'm2', 'm3'])
})

t.test('a member that is down for too long is removed, and rejoins', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 4, flags: ['--quorate-remove-after=10s'] })
  const away = await cluster.leader()
  const [first] = cluster.members.filter((member) => member !== away) as [ClusterMember]
  const names = cluster.members.map(({ name }) => name)
  await away.kill()
  await settled(
    first,
    names.filter((name) => name !== away.name),
  )
  launch(cluster, away)
  await settled(first, names)
})
