import t from 'tap'
import { type LeaseId, type MemberId, type Term } from '../../base/index.ts'
import { MEMBER, noMetrics } from '../../env/index.ts'
import { HandClock } from '#support/env.ts'
import { errors, etcdserverpb, messageOf } from '../../proto/index.ts'
import { Proposer } from './proposer.ts'
import { RequestDurations } from './request-durations.ts'
import { RequestIds } from './request-ids.ts'

const { InternalRaftRequest, InternalRaftRequestCodec } = etcdserverpb
type Request = etcdserverpb.InternalRaftRequest
const WINDOW = 2048
const LEASE = 7n as LeaseId

const put = (bytes = 1): Partial<Request> => ({
  put: messageOf(etcdserverpb.PutRequest, { key: new Uint8Array(1), lease: LEASE, value: new Uint8Array(bytes) }),
})
const deletion = (bytes = 1): Partial<Request> => ({
  deleteRange: messageOf(etcdserverpb.DeleteRangeRequest, { key: new Uint8Array(1), rangeEnd: new Uint8Array(bytes) }),
})

const revocation = (id = LEASE): Partial<Request> => ({
  leaseRevoke: messageOf(etcdserverpb.LeaseRevokeRequest, { id }),
})
const grant = (id = LEASE): Partial<Request> => ({ leaseGrant: messageOf(etcdserverpb.LeaseGrantRequest, { id }) })
const putOf = (key: string): Partial<Request> => ({
  put: messageOf(etcdserverpb.PutRequest, { key: Buffer.from(key) }),
})
const deleteOf = (key: string, end = ''): Partial<Request> => ({
  deleteRange: messageOf(etcdserverpb.DeleteRangeRequest, { key: Buffer.from(key), rangeEnd: Buffer.from(end) }),
})
const txnOf = (...writes: Partial<Request>[]): Partial<Request> => ({
  txn: messageOf(etcdserverpb.TxnRequest, {
    success: writes.map((one) =>
      messageOf(etcdserverpb.RequestOp, { requestPut: one.put, requestDeleteRange: one.deleteRange }),
    ),
  }),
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
  carriedBytes = Infinity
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
      network: { carries: (bytes) => bytes <= this.carriedBytes },
      driver: { propose },
      leadership: { leader: 2n as MemberId },
      committer: { overloaded: () => false },
      causes: { of: () => errors.timeout },
      durations: new RequestDurations(noMetrics),
      authStore: { enabled: false, revision: 0 },
    })
  }

  submit(fields: Partial<Request>, peer = 'a'): Call {
    const call = Object.assign(new Call(), { peer })
    this.proposer.submit(Object.assign(new InternalRaftRequest(), fields), MEMBER, call)
    return call
  }

  /** Fills the places in flight with puts whose callers leave, so that the newest writes will go first. */
  async overload(): Promise<void> {
    this.log.length = 0
    cancel(await this.send(put(), WINDOW, 'b'))
  }

  /** Returns the number of writes after `overload` that are applied before the first delete or revocation. */
  async placeOfDelete(): Promise<number> {
    await this.run(500)
    return this.log.findIndex((one) => one.deleteRange ?? one.leaseRevoke) - WINDOW
  }

  async send(fields: Partial<Request>, count = 1, peer = 'a'): Promise<Call[]> {
    const calls = Array.from({ length: count }, () => this.submit(fields, peer))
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

t.test('sends no marker while nobody waits', async (t) => {
  const follower = new Follower()
  await follower.send(put())
  await follower.run(3000, 0)
  t.equal(follower.onTheWay.length, 1)
})

const requestDeleteRange = deletion().deleteRange
const success = [messageOf(etcdserverpb.RequestOp, { requestDeleteRange })]
for (const [name, fields] of Object.entries({
  delete: deletion(),
  transaction: { txn: messageOf(etcdserverpb.TxnRequest, { success }) },
  revocation: revocation(),
})) {
  t.test(`a ${name} waits for earlier puts of its own connection, but overtakes those of others`, async (t) => {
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

t.test('behind many puts a delete goes like a put while the newest go first', async (t) => {
  const follower = new Follower()
  cancel(await follower.send(put(), WINDOW, 'b'))
  await follower.send(put(), 1000)
  await follower.send(deletion())
  await follower.run(2000, 200)
  t.equal(
    follower.log.findIndex((one) => one.deleteRange),
    WINDOW,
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

const guarded = (lock: string, key: string): Partial<Request> => {
  const { txn } = txnOf(deleteOf(key))
  txn!.compare = [messageOf(etcdserverpb.Compare, { key: Buffer.from(lock) })]
  return { txn }
}

t.test('under overload a delete brings along a few writes of its connection, but passes many', async (t) => {
  for (const count of [63, 64]) {
    const follower = new Follower()
    await follower.overload()
    await follower.send(putOf('a'), count)
    await follower.send(deleteOf('b'))
    await follower.send(putOf('c'), 100, 'c')
    t.equal(await follower.placeOfDelete(), count === 63 ? 63 : 100)
  }
})

t.test('an expiry follows no write', async (t) => {
  const follower = new Follower()
  await follower.send(put(), WINDOW + 1)
  void follower.proposer.submitAsync(Object.assign(new InternalRaftRequest(), revocation()))
  await follower.run(100, 0)
  t.equal(follower.onTheWay[WINDOW]?.leaseRevoke?.id, LEASE)
})

for (const [name, gone, count, stallMs] of [
  ['a long burst whose callers wait', 0, 6000, 0],
  ['a long burst while other callers leave', 500, 6000, 0],
  ['a put that waits for a stalled cluster', WINDOW, 1, 2000],
] as const) {
  t.test(`a delete does not end ${name}`, async (t) => {
    const follower = new Follower()
    cancel((await follower.send(put(), WINDOW, 'b')).slice(0, gone))
    await follower.send(put(), 1000, 'b')
    await follower.run(100, 200)
    const calls = [...(await follower.send(put(), count)), ...(await follower.send(deletion()))]
    await follower.run(stallMs, 0)
    await follower.run(4800, 200)
    t.same(resultsOf(calls), ['applied'])
  })
}

/** The write that a busy connection sends in its step `i`. */
const CROWDS: Record<string, (i: number) => Partial<Request>> = {
  'only puts': (i) => putOf(`k${i}`),
  'deletes under one lock': (i) => (i % 4 === 0 ? guarded('lock', `j${i}`) : putOf(`k${i}`)),
  'puts and deletes 101 keys': (i) => (i % 5 === 0 ? deleteOf : putOf)(`k${i % 101}`),
  'revokes the lease of its puts': (i) => (i % 300 === 0 ? revocation() : put()),
}
for (const [name, crowd] of Object.entries(CROWDS)) {
  t.test(
    `an overloaded member serves at its capacity, and each kind of write, beside a connection that ${name}`,
    async (t) => {
      const follower = new Follower()
      const sent: (readonly [kind: string, call: Call])[][] = []
      const outcomes = new Map<string, boolean[]>()
      // 2,400 writes a second arrive, 1,300 are applied, and callers wait for 5 s. The first ones give up after 10 s.
      // Results count from 10 s later.
      for (let tick = 0; tick < 250; tick++) {
        const id = BigInt(100 + tick) as LeaseId
        const light = [
          putOf(`a${tick}`),
          deleteOf(`a${tick}`),
          deleteOf('b'),
          grant(id),
          revocation(id),
          txnOf(putOf(`c${tick}`)),
          txnOf(deleteOf(`c${tick}`)),
          putOf('d'),
        ]
        const calls: (typeof sent)[number] = []
        for (let i = 0; i < 240; i++) {
          const write = crowd(240 * tick + i)
          calls.push([write.put ? 'put' : 'delete', follower.submit(write)])
          if (i !== (tick * 97) % 240) continue
          for (const [n, one] of light.entries()) calls.push([`light write ${n}`, follower.submit(one, 'b')])
        }
        sent.push(calls)
        await follower.run(100, 130)
        for (const [kind, call] of sent[tick - 50] ?? []) {
          call.canceled = true
          if (!outcomes.has(kind)) outcomes.set(kind, [])
          if (tick >= 200) outcomes.get(kind)!.push(call.result === 'applied')
        }
      }
      const share = (kind: string): number => outcomes.get(kind)!.filter(Boolean).length / outcomes.get(kind)!.length
      const served = [...outcomes.values()].flat().filter(Boolean).length
      t.ok(served > 0.9 * 50 * 130, `${served} writes succeed`)
      t.same(
        [...outcomes.keys()].filter((kind) => share(kind) < share('put') / 2),
        [],
      )
    },
  )
}

t.test(
  'a write that another member would refuse is not proposed, even if that shows only while it waits',
  async (t) => {
    const follower = new Follower()
    const calls = [put(), put(2000), put()].map((fields) => follower.submit(fields))
    follower.carriedBytes = 1000
    await follower.run(200)
    t.same(
      calls.map(({ result }) => result),
      ['applied', errors.requestTooLarge.message, 'applied'],
    )
    t.same([putsIn(follower.log), follower.proposer.pendingBytes], [2, 0])
  },
)
