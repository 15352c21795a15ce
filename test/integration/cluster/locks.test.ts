// Locks and elections while the leader of the cluster is killed: holders keep them, waiting clients keep their order,
// and a client that disconnects meanwhile leaves no key.
import t from 'tap'
import type { ClusterMember } from '../../support/cluster.ts'
import { CallFailure, type Stream } from '../../support/grpc-client.ts'
import type { KeyValue, RangeResponse } from '../../support/messages.ts'
import { HANG_MS, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const bytes = (text: string): Buffer => Buffer.from(text, 'latin1')
const LOCK = 'v3lockpb.Lock/Lock'

interface Locked {
  readonly key: Buffer
}

const start = <T>(member: ClusterMember, method: string, request: object): Stream<T> => {
  const call = member.client.stream<T>(method)
  call.send(request)
  call.halfClose()
  return call
}

/**
 * Locks like real clients: a request lost with the leader is sent again, and finds the key that the first one may have
 * created.
 */
const lockAgain = async (member: ClusterMember, lease: number): Promise<Locked> => {
  for (;;) {
    const outcome = await member.client.attempt<Locked>(LOCK, { name: bytes('m'), lease }, { timeoutMs: HANG_MS })
    if (outcome.ok) return outcome.value
    if (!outcome.failure.details.includes('etcdserver: request timed out')) throw outcome.failure
  }
}

const keysOf = async (member: ClusterMember, prefix: string): Promise<string[]> => {
  const range = { key: bytes(`${prefix}/`), range_end: bytes(`${prefix}0`), sort_target: 2, sort_order: 1 }
  const { kvs } = await member.client.call<RangeResponse>('KV/Range', range)
  return kvs.map(({ key }) => key.toString('latin1'))
}

t.test('locks and their order survive the death of the leader', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ size: 3 })
  const leader = await cluster.leader()
  const [left, right] = cluster.members.filter((member) => member !== leader) as [ClusterMember, ClusterMember]
  for (let ID = 1; ID <= 6; ID++) await left.client.call('Lease/LeaseGrant', { ID, TTL: 600 })

  const held = await left.client.call<Locked>(LOCK, { name: bytes('m'), lease: 1 })
  const observed = start<{ kv: KeyValue }>(right, 'v3electionpb.Election/Observe', { name: bytes('e') })
  await left.client.call('v3electionpb.Election/Campaign', { name: bytes('e'), lease: 1, value: bytes('one') })
  const candidate = start(right, 'v3electionpb.Election/Campaign', { name: bytes('e'), lease: 2, value: bytes('two') })
  t.equal((await observed.next())?.kv.value.toString(), 'one')

  const waiting: Stream<Locked>[] = []
  for (const [i, member] of [left, right, leader, left, right].entries()) {
    waiting.push(start<Locked>(member, LOCK, { name: bytes('m'), lease: i + 2 }))
    await waitFor('the next key', async () => (await keysOf(left, 'm')).length === i + 2)
  }
  const [second, third, fourth, fifth, sixth] = waiting as [
    Stream<Locked>,
    Stream<Locked>,
    Stream<Locked>,
    Stream<Locked>,
    Stream<Locked>,
  ]
  await leader.kill()
  // Its client gets an error, and continues with another member and the same lease.
  await t.rejects(fourth.next(), CallFailure)
  let isResumed = false
  const resumed = lockAgain(right, 4).finally(() => (isResumed = true))
  resumed.catch(() => undefined)
  // The members may not have noticed yet that there is no leader.
  fifth.next().catch(() => undefined)
  fifth.cancel()
  await cluster.leader()
  await waitFor('the end of the key that was left', async () => !(await keysOf(left, 'm')).includes('m/5'))
  t.same(await keysOf(right, 'm'), ['m/1', 'm/2', 'm/3', 'm/4', 'm/6'])
  t.notOk(isResumed)
  t.same(
    [second, third, sixth].map((call) => call.waiting),
    [0, 0, 0],
    'the lock is held',
  )

  let key = held.key
  const turns = [second, third, resumed, sixth]
  for (const turn of turns) {
    await right.client.call('v3lockpb.Lock/Unlock', { key })
    const locked = await ('next' in turn ? turn.next(HANG_MS) : turn)
    key = locked!.key
    t.equal(key.toString(), (await keysOf(left, 'm'))[0], 'the oldest key has the lock')
  }
  t.same(await keysOf(left, 'm'), ['m/6'])

  await left.client.call('Lease/LeaseRevoke', { ID: 1 })
  await candidate.next(HANG_MS)
  t.equal((await observed.next(HANG_MS))?.kv.value.toString(), 'two')
  observed.next().catch(() => undefined)
  observed.cancel()
})
