// Members in the states auto and join stay with their cluster: they never bootstrap a second one, never join a foreign
// one, and come back when the cluster has removed them (docs/operating/autopilot.md, docs/operating/lost-majority.md).
//
// Runs: long
import { mkdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { Cluster, ClusterMember } from '../../support/cluster.js'
import type { MemberListResponse, RangeResponse } from '../../support/messages.js'
import { waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'

t.setTimeout(10 * 60_000)
// The tests mostly wait for the members' own timers.
t.jobs = 4

type Three = [ClusterMember, ClusterMember, ClusterMember]

const KEY = Buffer.from('precious')
const TIMEOUT_MS = 90_000

const makeCluster = async (t: Test, size: number, ...flags: string[]): Promise<Cluster> => {
  const cluster = await new Workbench(t).makeCluster({ kind: 'quorate', size, flags, token: 'prod' })
  for (const member of cluster.members) member.useFlags({ state: 'auto', initialCluster: cluster.initialCluster() })
  return cluster
}

const startAll = (members: readonly ClusterMember[]): Promise<unknown> =>
  Promise.all(members.map((member) => member.start()))

/**
 * Resolves when the member logs `text`.
 * @throws if it serves instead, unless it already did
 */
const says = async (member: ClusterMember, text: RegExp): Promise<void> => {
  const wasReady = member.isReady
  await waitFor(`${member.name} to say ${text}`, () => text.test(member.log) || member.isReady !== wasReady, {
    timeoutMs: TIMEOUT_MS,
    detail: () => member.log.slice(-4000),
  })
  if (!text.test(member.log)) throw new Error(`${member.name} serves instead of saying ${text}`)
}

const put = ({ client }: ClusterMember): Promise<boolean> =>
  waitFor('a write', async () => (await client.attempt('KV/Put', { key: KEY })).ok, { timeoutMs: TIMEOUT_MS })

const hasKey = async ({ client }: ClusterMember): Promise<boolean> => {
  const read = () => client.attempt<RangeResponse>('KV/Range', { key: KEY })
  const { kvs } = await waitFor('a read', () => read().then((outcome) => outcome.ok && outcome.value), {
    timeoutMs: TIMEOUT_MS,
    intervalMs: 100,
  })
  return kvs.length === 1
}

/** Resolves when the voters have exactly these names. */
const voters = ({ client }: ClusterMember, ...names: string[]): Promise<boolean> =>
  waitFor(
    `voters ${names.join()}`,
    async () => {
      const list = await client.attempt<MemberListResponse>('Cluster/MemberList', {}, { timeoutMs: 1000 })
      const found = list.ok ? list.value.members.map(({ name, isLearner }) => (isLearner ? '' : name)) : []
      return found.sort().join() === names.join()
    },
    { timeoutMs: TIMEOUT_MS, intervalMs: 100 },
  )

const REMEMBERS = /this member has seen cluster \w+, and never bootstraps another/

t.test('the runbook for a lost majority restores the data of waiting members', async (t) => {
  const cluster = await makeCluster(t, 3, '--quorate-expect=1')
  const [initial, best, other] = cluster.members as Three
  await startAll(cluster.members)
  await voters(initial, 'm1', 'm2', 'm3')
  await put(initial)
  t.ok(await hasKey(best))
  await Promise.all([initial.kill(), other.kill()])
  initial.wipe()
  await cluster.leaderless([best])
  initial.launch()
  await says(initial, /there is a cluster without a leader/)

  await best.terminate()
  await says(initial, REMEMBERS)
  await initial.kill()
  initial.launch()
  await says(initial, REMEMBERS)

  await best.start({ extra: ['--force-new-cluster'] })
  await initial.ready()
  await best.terminate()
  await best.start({ extra: [] })
  await other.start()
  t.match(other.log, /set the data of a removed member aside/)
  await voters(best, 'm1', 'm2', 'm3')
  for (const member of cluster.members) t.ok(await hasKey(member), member.name)
})

t.test('a member that the cluster removed exits with 1, also under a restarted leader, and rejoins', async (t) => {
  const cluster = await makeCluster(t, 4, '--quorate-remove-after=10s')
  const staying = cluster.members.slice(0, 3)
  const away = cluster.member('m4')
  await startAll(cluster.members)
  away.pause()
  await voters(staying[0]!, 'm1', 'm2', 'm3')
  await Promise.all(staying.map((member) => member.terminate()))
  await startAll(staying)
  away.resume()
  t.match(await away.exited, { code: 1 })
  t.match(away.log, /removed from its cluster by the other members; the next start joins it anew/)
  await away.start()
  t.match(away.log, /joined a running cluster/)
})

t.test('a member that an operator removed while it was down exits with 0', async (t) => {
  const cluster = await makeCluster(t, 3)
  const [first, , away] = cluster.members as Three
  await startAll(cluster.members)
  const ID = await away.id()
  away.pause()
  const isRemoved = async (): Promise<boolean> => {
    const outcome = await first.client.attempt('Cluster/MemberRemove', { ID })
    return outcome.ok || /member not found/.test(outcome.failure.details)
  }
  await waitFor('the removal', isRemoved, { timeoutMs: TIMEOUT_MS, intervalMs: 200 })
  away.resume()
  t.match(await away.exited, { code: 0 })
})

for (const state of ['auto', 'new'] as const) {
  t.test(`a cluster in the state ${state} keeps its token, and only members with it join`, async (t) => {
    const cluster = await makeCluster(t, 2)
    const [prod, newcomer] = cluster.members as Three
    await prod.start({ state, initialCluster: cluster.initialCluster([prod]) })
    await prod.terminate()
    await prod.start({ token: 'changed' })
    newcomer.launch({ token: 'staging' })
    await says(newcomer, /has the --initial-cluster-token \\"prod\\", not \\"staging\\"/)
    await newcomer.kill()
    t.ok(await voters(prod, 'm1'))

    // The foreign cluster was not remembered, and is no obstacle at an address that no initial member has.
    const ownFirst = cluster.initialCluster([newcomer, prod])
    await newcomer.start({ initialCluster: ownFirst, extra: ['--quorate-expect=1'] })
    t.ok(await voters(newcomer, 'm2'))
    await newcomer.kill()
    newcomer.wipe()
    await newcomer.start({ token: 'prod' })
    t.match(newcomer.log, /joined a running cluster/)
  })
}

t.test('members in the state join wait for their volumes, and one without a disk rejoins', async (t) => {
  const cluster = await makeCluster(t, 3)
  const [first, , last] = cluster.members as Three
  await startAll(cluster.members)
  await put(first)
  await Promise.all(cluster.members.map((member) => member.kill()))
  for (const member of cluster.members) {
    renameSync(member.dataDir, `${member.dataDir}.volume`)
    member.launch({ state: 'join' })
  }
  for (const member of cluster.members) await says(member, /state=join, which never bootstraps; check that the volumes/)
  for (const member of cluster.members.slice(0, 2)) {
    await member.kill()
    member.wipe()
    renameSync(`${member.dataDir}.volume`, member.dataDir)
    member.launch()
  }
  await last.ready()
  t.ok(await hasKey(last))
})

t.test('a member whose data is gone remembers its cluster until it gets another token', async (t) => {
  const cluster = await makeCluster(t, 1)
  const [member] = cluster.members as Three
  await member.start()
  await put(member)
  await member.kill()
  for (const name of ['wal', 'snap', 'store']) rmSync(join(member.dataDir, 'member', name), { recursive: true })
  const archive = `${member.dataDir}.archive`
  mkdirSync(archive)
  member.launch({ extra: [`--quorate-restore-from=${archive}`] })
  await says(member, REMEMBERS)
  await member.kill()
  await member.start({ token: 'anew' })
  t.notOk(await hasKey(member))
})
