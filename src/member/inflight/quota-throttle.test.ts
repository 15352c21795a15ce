import t from 'tap'
import type { MemberId, Term } from '../../base/index.ts'
import { MEMBER, noMetrics } from '../../env/index.ts'
import { HandClock } from '#support/env.ts'
import { errors, etcdserverpb } from '../../proto/index.ts'
import { compactionRequest } from '../requests.ts'
import { Told } from '#support/member.ts'
import { Proposer } from './proposer.ts'
import { QuotaThrottle } from './quota-throttle.ts'
import { RequestDurations } from './request-durations.ts'
import { RequestIds } from './request-ids.ts'

const { InternalRaftRequest, InternalRaftRequestCodec } = etcdserverpb
const QUOTA_BYTES = 1_000_000

const putOf = (valueBytes: number): etcdserverpb.InternalRaftRequest => {
  const request = new InternalRaftRequest()
  request.put = new etcdserverpb.PutRequest()
  request.put.value = new Uint8Array(valueBytes)
  return request
}

/** A proposer whose store is compacting at nine tenths of the quota, and has used up its allowance. */
const setup = () => {
  const clock = new HandClock()
  const store = {
    isCompacting: true,
    storedBytes: 900_000,
    bytesAddedWhileCompacting: 30_000,
    hurried: 0,
    hurryCompaction: () => void store.hurried++,
  }
  const facts = { hasAlarm: false, members: { size: 1 } }
  /** Value size of each proposed put; -1 for other requests. */
  const proposed: number[] = []
  const propose = (batch: readonly Uint8Array[]): Term => {
    proposed.push(...batch.map((data) => InternalRaftRequestCodec.decode(data).put?.value.length ?? -1))
    return 1 as Term
  }
  const alarms = { has: () => facts.hasAlarm }
  const throttle = new QuotaThrottle({ store, alarms, membership: facts.members, quotaBytes: QUOTA_BYTES })
  const counted: string[] = []
  const proposer = new Proposer({
    observers: [],
    clock,
    ids: new RequestIds(1n as MemberId, 0),
    timeoutMs: 7000,
    requestBytesMax: 100_000,
    bytesMax: 200_000,
    admission: { throttles: [['compaction', throttle]], count: (reason) => void counted.push(reason) },
    driver: { propose },
    leadership: { leader: 1n as MemberId },
    committer: { overloaded: () => false },
    causes: { of: () => errors.timeout },
    durations: new RequestDurations(noMetrics),
    authStore: { enabled: false, revision: 0 },
  })
  const submit = async (request: etcdserverpb.InternalRaftRequest): Promise<Told> => {
    const told = new Told()
    proposer.submit(request, MEMBER, told)
    await clock.settle()
    return told
  }
  return { counted, store, facts, proposed, proposer, submit }
}

t.test('held puts follow in order as the compaction makes room, and all at its end', async (t) => {
  const { store, proposed, proposer, submit } = setup()
  for (const bytes of [60_000, 60_001, 1, 60_002]) await submit(putOf(bytes))
  t.same(proposed, [])
  t.ok(store.hurried > 0)
  store.storedBytes = 700_000
  proposer.tick(100)
  t.same(proposed, [60_000], 'the first one counts as being on its way')
  store.isCompacting = false
  proposer.tick(200)
  t.same(proposed, [60_000, 60_001, 1, 60_002])
})

t.test('requests without cost pass the held ones, also when those fill the queue', async (t) => {
  const { counted, proposed, submit } = setup()
  for (let i = 0; i < 4; i++) await submit(putOf(60_000))
  t.equal((await submit(putOf(1))).last, errors.tooManyRequests.message)
  const deletion = new InternalRaftRequest()
  deletion.deleteRange = new etcdserverpb.DeleteRangeRequest()
  await submit(deletion)
  await submit(compactionRequest(5))
  t.same(proposed, [-1, -1])
  t.same(counted, ['compaction', 'compaction', 'compaction', 'compaction', 'proposals'])
})

t.test('small puts pass when large ones fill the queue, within the same limit', async (t) => {
  const { store, proposed, proposer, submit } = setup()
  store.isCompacting = false
  for (const nowMs of [7000, 14_000]) {
    for (const bytes of [85_000, 85_001, 85_002, 10_000, 10_001, 10_003]) await submit(putOf(bytes))
    t.equal((await submit(putOf(10_002))).last, errors.tooManyRequests.message)
    t.same(proposed.splice(0), [85_000, 85_001, 10_000, 10_001, 10_003])
    proposer.tick(nowMs)
  }
})

t.test('a held put that times out is never proposed', async (t) => {
  const { store, proposed, proposer, submit } = setup()
  const told = await submit(putOf(10))
  proposer.tick(7000)
  t.equal(told.last, errors.timeout.message)
  store.isCompacting = false
  await submit(putOf(11))
  t.same([proposed, proposer.pending], [[11], 1])
})

const CASES = [
  ['without a compaction', { isCompacting: false }, true],
  ['far from the quota', { storedBytes: 700_000, bytesAddedWhileCompacting: 500_000 }, true],
  ['near the quota, while little was written', { bytesAddedWhileCompacting: 10_000 }, true],
  ['with the alarm active', { hasAlarm: true }, true],
  ['that fits only if no other member has one', { bytesAddedWhileCompacting: 10_000, size: 3 }, false],
] as const
for (const [name, given, passes] of CASES) {
  t.test(`a put ${name} ${passes ? 'passes' : 'waits'}`, async (t) => {
    const { store, facts, proposed, submit } = setup()
    for (const target of [store, facts, facts.members]) Object.assign(target, given)
    await submit(putOf(10_000))
    t.equal(proposed.length, passes ? 1 : 0)
  })
}

t.test('a member without writers hurries its compaction near the quota', async (t) => {
  const { store, proposer } = setup()
  store.storedBytes = 600_000
  proposer.tick(100)
  t.equal(store.hurried, 0)
  store.storedBytes = 750_000
  proposer.tick(200)
  t.equal(store.hurried, 1)
})
