// Members that were filled up to their quota, and compacted: with --quorate-auto-disarm they take writes again by
// themselves.
import t from 'tap'
import { matches } from '#support/match.ts'
import { STEADY_LEADER } from '../../support/cluster.ts'
import type { GrpcClient } from '../../support/grpc-client.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const QUOTA_BYTES = 4 * 1024 * 1024
const VALUE_BYTES = 100_000
const FLAGS = [`--quota-backend-bytes=${QUOTA_BYTES}`]
const FULL = /database space exceeded/

interface Alarms {
  readonly alarms: readonly { readonly memberID: string; readonly alarm: string }[]
}

/** Overwrites one key. Returns undefined, or why it was refused. */
const put = async (client: GrpcClient): Promise<string | undefined> => {
  const outcome = await client.attempt('KV/Put', { key: Buffer.from('k'), value: Buffer.alloc(VALUE_BYTES) })
  return outcome.ok ? undefined : outcome.failure.details
}

/** Writes through each of them in turn until all refuse. */
const fill = async (clients: readonly GrpcClient[]): Promise<void> => {
  for (let i = 0; i < 2 * (QUOTA_BYTES / VALUE_BYTES); i++) {
    const refusal = await put(clients[i % clients.length]!)
    if (refusal !== undefined && !FULL.test(refusal)) throw new Error(refusal)
  }
  const refusals = await Promise.all(clients.map(put))
  if (!refusals.every((refusal) => FULL.test(refusal ?? ''))) throw new Error(`not full: ${refusals.join()}`)
}

const compact = async (client: GrpcClient): Promise<void> => {
  const { header } = await client.call<{ header: { revision: string } }>('Maintenance/Status', {})
  await client.call('KV/Compact', { revision: header.revision, physical: true })
}

const roomFor = (client: GrpcClient): Promise<unknown> =>
  waitFor('a write that is taken', async () => (await put(client)) === undefined, { intervalMs: 100 })

t.test('a full cluster accepts writes after a compaction, and the alarm does not return', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({
    size: 3,
    flags: [...FLAGS, ...STEADY_LEADER, '--quorate-auto-disarm'],
  })
  const clients = cluster.members.map(({ client }) => client)
  const [first] = clients
  await fill(clients)
  // This member cannot be asked whether it has free space.
  await first!.call('Maintenance/Alarm', { action: 'ACTIVATE', memberID: '77', alarm: 'NOSPACE' })
  for (const member of cluster.members) {
    await waitFor('report of what a member waits for', () => member.log.includes('"task":"end the alarm NOSPACE"'))
  }
  await compact(first!)
  const alarms = (): Promise<Alarms> => first!.call<Alarms>('Maintenance/Alarm', { action: 'GET' })
  await roomFor(first!)
  t.same((await alarms()).alarms, [])
  for (let i = 0; i < 6; i++) t.equal(await put(clients[i % 3]!), undefined, 'all members have room')
  t.same((await alarms()).alarms, [])
  t.match(cluster.members.map(({ log }) => log).join(''), /"msg":"ended the alarm NOSPACE","alarm-member-id":"4d"/)
})

t.test('a full member accepts writes after two of every five small keys are deleted and compacted', async (t) => {
  const cluster = await new Workbench(t).startCluster({ size: 1, flags: [...FLAGS, '--quorate-auto-disarm'] })
  const { client } = cluster.members[0]!
  const keysFrom = (first: number): Buffer[] => Array.from({ length: 100 }, (_, i) => Buffer.from(`/${first + i}`))
  let count = 0
  for (; ; count += 100) {
    const success = keysFrom(count).map((key) => ({ request_put: { key, value: Buffer.alloc(850) } }))
    if (!(await client.attempt('KV/Txn', { success })).ok) break
  }
  matches(t, await put(client), FULL)
  for (let first = 0; first < count; first += 100) {
    const doomed = keysFrom(first).filter((_, i) => i % 5 < 2)
    await client.call('KV/Txn', { success: doomed.map((key) => ({ request_delete_range: { key } })) })
  }
  await compact(client)
  await roomFor(client)
  for (let i = 0; i < 10; i++) t.equal(await put(client), undefined)
})

t.test('without the flag the alarm stays until it is disarmed', async (t) => {
  const workbench = new Workbench(t)
  const [one, other] = await Promise.all([
    workbench.startCluster({ size: 1, flags: [...FLAGS, '--quorate-auto-disarm'] }),
    workbench.startCluster({ size: 1, flags: FLAGS }),
  ])
  const [goesOn, stays] = [one.members[0]!.client, other.members[0]!.client]
  for (const client of [stays, goesOn]) await fill([client])
  for (const client of [stays, goesOn]) await compact(client)
  await stays.call('Maintenance/Defragment', {})
  await roomFor(goesOn)
  matches(t, await put(stays), FULL)
  const { alarms } = await stays.call<Alarms>('Maintenance/Alarm', { action: 'GET' })
  t.equal(alarms.length, 1)
  await stays.call('Maintenance/Alarm', { action: 'DEACTIVATE', memberID: alarms[0]!.memberID, alarm: 'NOSPACE' })
  t.equal(await put(stays), undefined)
})
