import t from 'tap'
import type { MemberId, Term } from '../../base/index.js'
import { MEMBER, noMetrics } from '../../env/index.js'
import { HandClock } from '#support/env.js'
import { errors, etcdserverpb, messageOf } from '../../proto/index.js'
import { Proposer } from './proposer.js'
import { RequestDurations } from './request-durations.js'
import { RequestIds } from './request-ids.js'

const { InternalRaftRequest, InternalRaftRequestCodec } = etcdserverpb
type Request = etcdserverpb.InternalRaftRequest
const WINDOW = 2048

const put = (bytes = 1): Partial<Request> => ({
  put: messageOf(etcdserverpb.PutRequest, { value: new Uint8Array(bytes) }),
})
const deletion = (bytes = 1): Partial<Request> => ({
  deleteRange: messageOf(etcdserverpb.DeleteRangeRequest, { key: new Uint8Array(bytes) }),
})

class Call {
  canceled = false
  peer = ''
  result = 'pending'

  onApplied(): void {
    this.result = 'applied'
  }

  onFailed({ message }: { message: string }): void {
    this.result = message
  }
}

/** A proposer whose proposals are applied in order, unless a test takes them off the way. */
class Follower {
  readonly onTheWay: Request[] = []
  readonly log: Request[] = []
  readonly proposer: Proposer
  term = 1 as Term
  roomBytes = Infinity
  readonly #clock = new HandClock()

  constructor(bytesMax?: number) {
    const disk = { isActive: true, admits: (bytes: number) => bytes < this.roomBytes, tick: () => undefined }
    const propose = (batch: readonly Uint8Array[]): Term => {
      this.onTheWay.push(...batch.map((data) => InternalRaftRequestCodec.decode(data)))
      return this.term
    }
    this.proposer = new Proposer({
      observers: [],
      clock: this.#clock,
      ids: new RequestIds(1n as MemberId, 0),
      timeoutMs: 7000,
      requestBytesMax: 100_000,
      bytesMax,
      admission: { throttles: [['disk', disk]], count: () => undefined },
      driver: { propose },
      leadership: { leader: 2n as MemberId },
      committer: { overloaded: () => false },
      causes: { of: () => errors.timeout },
      durations: new RequestDurations(noMetrics),
      authStore: { enabled: false, revision: 0 },
    })
  }

  async send(fields: Partial<Request>, count = 1, peer = 'a'): Promise<Call[]> {
    const calls = Array.from({ length: count }, () => Object.assign(new Call(), { peer }))
    for (const call of calls) this.proposer.submit(Object.assign(new InternalRaftRequest(), fields), MEMBER, call)
    await this.#clock.settle()
    return calls
  }

  /** Applies up to `perTick` proposals every 100 ms. */
  async run(ms: number, perTick = Infinity): Promise<void> {
    for (let left = ms; left > 0; left -= 100) {
      await this.#clock.advance(100)
      for (const request of this.onTheWay.splice(0, perTick)) {
        this.log.push(request)
        this.proposer.resolve(request.header!.id, { response: undefined, status: undefined, swept: undefined })
      }
      this.proposer.tick(this.#clock.monotonicMs())
      await this.#clock.settle()
    }
  }
}

const cancel = (calls: readonly Call[]): void => calls.forEach((call) => (call.canceled = true))
const resultsOf = (calls: readonly Call[]): string[] => [...new Set(calls.map(({ result }) => result))]
const putsIn = (requests: readonly Request[]): number => requests.filter((one) => one.put !== undefined).length

for (const [limit, count, bytes, bytesMax, roomBytes] of [
  ['places', 2500, 1, undefined, Infinity],
  ['memory', 20, 10_000, 100_000, Infinity],
  ['room on the disk', 20, 10_000, undefined, 100_000],
] as const) {
  t.test(`lost puts whose callers have gone give back their ${limit} within a second`, async (t) => {
    const follower = Object.assign(new Follower(bytesMax), { roomBytes })
    cancel(await follower.send(put(bytes), count))
    await follower.run(2000, 0)
    follower.onTheWay.length = 0
    cancel(await follower.send(put(bytes)))
    await follower.run(700)
    const later = await follower.send(put(bytes))
    await follower.run(300)
    t.same([resultsOf(later), putsIn(follower.log), follower.proposer.pending], [['applied'], 1, 0])
  })
}

t.test('puts that seem lost block nobody, may still arrive, and are repeated only in a new term', async (t) => {
  const follower = new Follower()
  const first = await follower.send(put(), WINDOW)
  const missing = follower.onTheWay.splice(0)
  const later = await follower.send(put(), 1000)
  await follower.run(600)
  t.same([resultsOf(first), resultsOf(later), putsIn(follower.log)], [['pending'], ['applied'], 1000])
  follower.onTheWay.push(...missing.slice(500, 600))
  await follower.run(100)
  const last = await follower.send(put(), 10)
  follower.onTheWay.length = 0
  follower.proposer.onTermStart((follower.term = 2 as Term))
  await follower.run(300)
  t.same([resultsOf([...first, ...last]), putsIn(follower.log)], [['applied'], WINDOW + 1010])
})

for (const perTick of [0, 10]) {
  t.test(`puts keep their places without callers while ${10 * perTick} a second are applied`, async (t) => {
    const follower = new Follower()
    for (let i = 0; i < 5; i++) {
      const calls = await follower.send(put(), 3000)
      await follower.run(1000, perTick)
      cancel(calls)
    }
    t.ok(follower.onTheWay.length <= WINDOW + 20 + 14 * perTick, `${follower.onTheWay.length} in flight`)
  })
}

t.test('sends no probe while nobody waits', async (t) => {
  const follower = new Follower()
  await follower.send(put())
  await follower.run(3000, 0)
  t.equal(follower.onTheWay.length, 1)
})

const requestDeleteRange = new etcdserverpb.DeleteRangeRequest()
const success = [messageOf(etcdserverpb.RequestOp, { requestDeleteRange })]
for (const [name, fields] of Object.entries({
  delete: deletion(),
  transaction: { txn: messageOf(etcdserverpb.TxnRequest, { success }) },
  revocation: { leaseRevoke: new etcdserverpb.LeaseRevokeRequest() },
})) {
  t.test(`a ${name} keeps its place among the puts of its connection, and passes those of others`, async (t) => {
    const follower = new Follower()
    await follower.send(put(), 5000)
    await follower.send(fields)
    await follower.send(put(), 10)
    await follower.send(fields, 1, 'b')
    await follower.run(1000)
    t.same(
      follower.log.flatMap((one, i) => (one.put === undefined ? i : [])),
      [WINDOW, 5001],
    )
  })
}

t.test('a delete passes no earlier put while the newest go first', async (t) => {
  const follower = new Follower()
  cancel(await follower.send(put(), WINDOW, 'b'))
  await follower.send(put(), 1000)
  await follower.send(deletion())
  await follower.run(2000, 200)
  t.equal(
    follower.log.findIndex((one) => one.deleteRange),
    WINDOW + 1000,
  )
})

t.test('a delete after a few puts does not wait for the overload of other connections', async (t) => {
  const follower = new Follower()
  cancel(await follower.send(put(), WINDOW, 'b'))
  await follower.send(put(), 1000, 'b')
  await follower.send(put(2), 3)
  await follower.send(deletion())
  await follower.send(put(), 1000, 'b')
  t.equal(follower.onTheWay.length, WINDOW)
  await follower.run(3000, 200)
  const sizes = follower.log.slice(WINDOW).map((one) => one.put?.value.length)
  t.same([sizes.slice(0, 5), sizes.length], [[2, 2, 2, undefined, 1], 2004])
})

t.test('a delete passes the puts before it once they wait for space, and is not refused with them', async (t) => {
  const follower = new Follower()
  const puts = await follower.send(put(), WINDOW + 1)
  const deletes = await follower.send(deletion())
  follower.proposer.markHeld()(errors.noSpace)
  puts.push(...(await follower.send(put())))
  deletes.push(...(await follower.send(deletion())))
  follower.roomBytes = 0
  await follower.run(200)
  t.same([resultsOf(puts), resultsOf(deletes)], [['applied', errors.noSpace.message, 'pending'], ['applied']])
})

t.test('deletes that wait count against the memory', async (t) => {
  const follower = new Follower(200_000)
  await follower.send(put(), WINDOW + 1)
  const deletes = await follower.send(deletion(10_000), 30)
  await follower.run(300)
  t.same(resultsOf(deletes), ['applied', errors.tooManyRequests.message])
})
