// Members in the state auto stay with their cluster: the exit code of a removed one tells whether it should come back,
// and --quorate-restore-from makes no second cluster (docs/operating/autopilot.md).
// test/sim/own-cluster.test.ts has the scenarios that need no process.
import { mkdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { matches } from '#support/match.ts'
import type { Cluster, ClusterMember } from '../../support/cluster.ts'
import type { MemberListResponse, RangeResponse } from '../../support/messages.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

// The tests mostly wait for the members' own timers.
t.jobs = 3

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
  matches(t, await away.exited, { code: 1 })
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
  matches(t, await away.exited, { code: 0 })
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
