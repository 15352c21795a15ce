// Random runs of a proposer through all stages. Its memory is small, so that a few writes fill the places in flight.
import assert from 'node:assert/strict'
import t from 'tap'
import { type MemberId, NO_MEMBER, NO_TERM, RingQueue, type Term } from '../../base/index.ts'
import { MEMBER, type Status, noMetrics } from '../../env/index.ts'
import { type SeededRandom, forSeeds, hasFixedSeeds, seedsToRun } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import { Told } from '#support/member.ts'
import { errors, etcdserverpb, messageOf } from '../../proto/index.ts'
import { PendingProposals } from './pending-proposals.ts'
import { Proposer, type ProposerOptions } from './proposer.ts'
import { RequestDurations } from './request-durations.ts'
import { RequestIds } from './request-ids.ts'
import type { CountAndBytes } from './waiting-writes.ts'

const { InternalRaftRequest, InternalRaftRequestCodec, RequestOp, TxnRequest } = etcdserverpb
const { DeleteRangeRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest } = etcdserverpb
const OUTCOME = { response: undefined, status: undefined, swept: undefined }
const LEADER = 2n as MemberId
const REQUEST_BYTES_MAX = 100_000
const SMALL_BYTES = 64 * 1024

/** Memory for proposals, sizes of values, most writes at once and in all, and steps of a run. */
const LOADS = [
  { bytesMax: 200, valueBytes: [0, 30, 100], burst: 6, pendingMax: 150, steps: 300 },
  { bytesMax: 1000, valueBytes: [0, 30, 100], burst: 6, pendingMax: 10, steps: 300 },
  // So many writes wait that deletes do not take them along.
  { bytesMax: 60_000, valueBytes: [0, 0, 10_000], burst: 80, pendingMax: 400, steps: 60 },
  // Large writes meet the memory that is reserved for small ones.
  { bytesMax: 200_000, valueBytes: [0, 0, 0, 20_000, 66_000, 90_000, 100_000], burst: 3, pendingMax: 4, steps: 100 },
]

interface Write {
  readonly fields: Partial<etcdserverpb.InternalRaftRequest>
  readonly addsData: boolean
}
type Call = Told & Write & { readonly peer: string | undefined; mayPass?: boolean }
interface Recorded {
  readonly id: bigint
  readonly stage: string
  readonly sizeBytes: number
}

const isWaiting = ({ stage }: Recorded): boolean => stage === 'held' || stage === 'following'
const bytesOf = (records: readonly Recorded[]): number => records.reduce((sum, one) => sum + one.sizeBytes, 0)

function assertTally({ count, bytes }: Readonly<CountAndBytes>, records: readonly Recorded[]): void {
  assert.equal(count, records.length)
  assert.equal(bytes, bytesOf(records))
}

function drawWrite(random: SeededRandom, valueBytes: number): Write {
  const key = Uint8Array.of(random.below(256))
  const put = messageOf(PutRequest, { key, value: new Uint8Array(valueBytes) })
  const deleteRange = messageOf(DeleteRangeRequest, { key })
  const txnOf = (op: Partial<etcdserverpb.RequestOp>): etcdserverpb.TxnRequest =>
    messageOf(TxnRequest, { failure: [messageOf(RequestOp, op)] })
  return random.weighted<Write>([
    [8, { fields: { put }, addsData: true }],
    [2, { fields: { txn: txnOf({ requestPut: put }) }, addsData: true }],
    [1, { fields: { leaseGrant: new LeaseGrantRequest() }, addsData: true }],
    [2, { fields: { deleteRange }, addsData: false }],
    [1, { fields: { txn: txnOf({ requestDeleteRange: deleteRange }) }, addsData: false }],
    [1, { fields: { leaseRevoke: new LeaseRevokeRequest() }, addsData: false }],
  ])
}

class Run {
  readonly records = new Set<Recorded>()
  table: PendingProposals | undefined
  readonly #random: SeededRandom
  readonly #clock = new HandClock()
  readonly #proposer: Proposer
  readonly #calls = new Map<bigint, Call>()
  readonly #leadership = { leader: LEADER }
  readonly #load: (typeof LOADS)[number]
  readonly #proposed = new Set<bigint>()
  /** The deletes among those that came behind few waiting writes of their connection. */
  readonly #deletes = new Map<bigint, Call>()
  readonly #log = new Set<bigint>()
  readonly #onTheWay: bigint[] = []
  readonly #delayed: bigint[] = []
  readonly #unresolved: bigint[] = []
  /** Whether the disk may be full, which lets deletes pass. */
  readonly #mayFill: boolean
  #isFull = false
  #accepts = true
  #term = 1
  /** Callbacks that wait for the backend while it is far behind. */
  #resumes: Set<() => void> | undefined
  #isClosed = false

  constructor(random: SeededRandom, load: (typeof LOADS)[number]) {
    this.#random = random
    this.#load = load
    this.#mayFill = random.chance(30)
    const disk = { isActive: this.#mayFill, admits: () => !this.#isFull, tick: () => undefined }
    this.#proposer = new Proposer({
      observers: [],
      clock: this.#clock,
      ids: new RequestIds(1n as MemberId, 0),
      timeoutMs: random.pick([1500, 7000]),
      requestBytesMax: REQUEST_BYTES_MAX,
      bytesMax: load.bytesMax,
      overflow: { fits: () => this.#proposer.pending < load.pendingMax } as unknown as ProposerOptions['overflow'],
      admission: { throttles: [['disk', disk]], count: () => undefined },
      driver: { propose: (batch) => this.#propose(batch) ?? 'raft_refused' },
      leadership: this.#leadership,
      committer: { overloaded: (resume) => this.#resumes?.add(resume) !== undefined },
      causes: { of: () => errors.timeout },
      durations: new RequestDurations(noMetrics),
      authStore: { enabled: false, revision: 0 },
    })
  }

  async step(): Promise<void> {
    const random = this.#random
    random.weighted<() => unknown>([
      [8, () => Array.from({ length: 1 + random.below(this.#load.burst) }, () => this.#submit())],
      [6, () => this.#apply(random.below(2 + this.#load.burst))],
      [3, () => this.#tick()],
      [2, () => this.#cancel(random.chance(50) ? this.#onTheWay : [...this.#calls.keys()].slice(-5))],
      [1, () => this.#delayed.push(...this.#onTheWay.splice(0, 2))],
      [1, () => this.#onTheWay.push(...this.#delayed.splice(0, 1))],
      [1, () => this.#elect()],
      [1, () => (random.chance(20) ? (this.#resumes ??= new Set()) : this.#resume())],
      [1, () => (this.#accepts = random.chance(80))],
      [1, () => (this.#leadership.leader = random.chance(80) ? LEADER : NO_MEMBER)],
      [1, () => (this.#isFull = this.#mayFill && random.chance(50))],
      [1, () => this.#isFull && this.#proposer.markHeld()(errors.noSpace)],
    ])()
    this.#recount()
    if (random.chance(70)) await this.#clock.settle()
    this.#recount()
  }

  /** Ends all faults. No time passes, so no write may depend on its timeout to stop waiting. */
  async finish(): Promise<void> {
    this.#accepts = true
    this.#isFull = false
    this.#leadership.leader = LEADER
    if (this.#random.chance(25)) await this.#close()
    this.#resume()
    for (const { id, stage } of this.records) if (stage === 'sent' || stage === 'lost') this.#unresolved.push(id)
    for (let i = 0; i < 500 && this.#proposer.pending > 0; i++) {
      this.#apply(Infinity)
      await this.#clock.settle()
      this.#recount()
    }
    assert.equal(this.records.size, 0)
    for (const { answers, addsData } of this.#calls.values()) {
      assert.equal(answers.length, 1)
      assert(addsData || answers[0] !== errors.noSpace.message, 'a delete gets NOSPACE')
    }
  }

  async #close(): Promise<void> {
    this.#isClosed = true
    this.#proposer.close()
    for (let i = 0; i < 5; i++) await this.step()
    this.#proposer.failAll(errors.stopped)
    this.#recount()
    assert.equal(this.records.size, 0)
  }

  #resume(): void {
    const resumes = this.#resumes ?? []
    this.#resumes = undefined
    for (const resume of resumes) {
      resume()
      const mayPropose = this.#accepts && this.#leadership.leader === LEADER && !this.#isClosed
      assert(!mayPropose || !this.table!.hasUnsent, 'proposals still wait for the backend')
    }
  }

  #submit(): void {
    const { pick } = this.#random
    const write = drawWrite(this.#random, pick(this.#load.valueBytes))
    const call: Call = Object.assign(new Told(), write, { peer: pick(['a', 'a', 'a', 'a', 'b', undefined]) })
    const request = Object.assign(new InternalRaftRequest(), call.fields)
    const before = [...this.records]
    call.mayPass = before.filter((one) => isWaiting(one) && this.#calls.get(one.id)?.peer === call.peer).length >= 64
    this.#proposer.submit(request, MEMBER, call)
    assert.equal(call.last, this.#refusalOf(call, InternalRaftRequestCodec.encode(request).length, before)?.message)
    if (call.last === undefined) this.#calls.set(request.header!.id, call)
  }

  #refusalOf(write: Write, sizeBytes: number, pending: readonly Recorded[]): Status | undefined {
    const { bytesMax, pendingMax } = this.#load
    if (this.#isClosed) return errors.stopped
    if (sizeBytes > REQUEST_BYTES_MAX) return errors.requestTooLarge
    if (pending.length < pendingMax) return undefined
    const largeBytes = bytesOf(pending.filter((one) => one.sizeBytes > SMALL_BYTES))
    const takesReserve = sizeBytes > SMALL_BYTES && largeBytes > 0 && largeBytes + sizeBytes > (bytesMax * 7) / 8
    const rivals = pending.filter(({ stage }) => write.addsData || stage !== 'held')
    return takesReserve || bytesOf(rivals) >= bytesMax ? errors.tooManyRequests : undefined
  }

  #cancel(ids: readonly bigint[]): void {
    for (const call of ids.flatMap((id) => this.#calls.get(id) ?? [])) call.canceled = true
  }

  #tick(): void {
    this.#clock.skip(300)
    this.#proposer.tick(this.#clock.monotonicMs())
  }

  #propose(batch: readonly Uint8Array[]): Term | undefined {
    assert(!this.#isClosed && this.#resumes === undefined && this.#leadership.leader === LEADER, 'it must not propose')
    if (!this.#accepts) return undefined
    const ids = batch.map((data) => InternalRaftRequestCodec.decode(data).header!.id)
    for (const id of ids) {
      const call = this.#calls.get(id)
      if (call === undefined) continue
      assert(!call.canceled && call.answers.length === 0, 'nobody waits for a proposal')
      if (this.#proposed.has(id) || this.#mayFill) continue
      for (const [otherId, other] of this.#deletes)
        assert(otherId < id || other.peer !== call.peer, 'a delete has passed an earlier write of its connection')
      this.#proposed.add(id)
      if (!call.addsData && call.peer !== undefined && call.mayPass !== true) this.#deletes.set(id, call)
    }
    this.#onTheWay.push(...ids)
    return this.#random.chance(5) ? NO_TERM : (this.#term as Term)
  }

  #commit(count: number): bigint[] {
    const ids = this.#onTheWay.splice(0, count)
    for (const id of ids) {
      assert(!this.#log.has(id), 'applied twice')
      this.#log.add(id)
    }
    return ids
  }

  #apply(count: number): void {
    for (const id of this.#unresolved.splice(0)) this.#proposer.resolve(id, OUTCOME)
    for (const id of this.#commit(count)) {
      if (this.#random.chance(80)) this.#proposer.resolve(id, OUTCOME)
      else {
        this.#proposer.noteApplied(id)
        this.#unresolved.push(id)
      }
    }
    this.#proposer.onApplied()
  }

  #elect(): void {
    if (this.#random.chance(10)) {
      this.#commit(2)
      this.#proposer.onInstalled()
    }
    this.#onTheWay.length = this.#delayed.length = 0
    this.#term++
    if (this.#random.chance(50)) this.#proposer.flush()
    this.#proposer.onTermStart(this.#term as Term)
  }

  #recount(): void {
    const { records, table } = this
    if (table === undefined) return
    for (const one of records) if (one.stage === 'none') records.delete(one)
    const all = [...records]
    const released = all.filter((one) => !isWaiting(one))
    const at = (wanted: string): Recorded[] => all.filter(({ stage }) => stage === wanted)
    assert.equal(table.releasedBytes, bytesOf(released))
    assert.equal(table.inFlightCount, released.length - at('lost').length)
    assertTally(table, all)
    assertTally(table.waiting.all, all.filter(isWaiting))
    assertTally(table.waiting.held, at('held'))
    assert.equal(this.#proposer.overflowBytes, 2 * Math.max(0, table.bytes - this.#load.bytesMax))
    assert.equal(this.#proposer.isIdle, released.length === 0)
    assert(table.hasSent || at('sent').length === 0)
    assert(table.hasUnsent || at('unsent').length === 0)
    assert(all.length > 0 || !(table.hasSent || table.hasUnsent))
  }
}

t.test('counters and the stated order hold in all stages', async (t) => {
  let run: Run
  // The records are private, so they are noted as `add` queues them.
  const add = Reflect.get(PendingProposals.prototype, 'add')
  const push = Reflect.get(RingQueue.prototype, 'push')
  t.teardown(() => void (PendingProposals.prototype.add = add))
  PendingProposals.prototype.add = function (...args) {
    run.table = this
    RingQueue.prototype.push = function (record: Recorded) {
      RingQueue.prototype.push = push
      run.records.add(record)
      this.push(record)
    }
    add.apply(this, args)
  }
  const stages = new Set<string>()
  await forSeeds(seedsToRun(hasFixedSeeds() ? 16 : 120), async (random, seed) => {
    const load = LOADS[seed % LOADS.length]!
    run = new Run(random, load)
    for (let i = 0; i < load.steps; i++) {
      await run.step()
      for (const { stage } of run.records) if (stage !== 'none') stages.add(stage)
    }
    await run.finish()
  })
  if (hasFixedSeeds()) t.same([...stages].sort(), ['applied', 'following', 'held', 'lost', 'sent', 'unsent'])
})

t.test('a flood is proposed once and in order, in batches that are bounded', () =>
  forSeeds(seedsToRun(hasFixedSeeds() ? 1 : 20), (random) => {
    const table = new PendingProposals({ timeoutMs: 1, countMax: Infinity, bytesMax: Infinity, nowMs: () => 0 })
    const block = new Uint8Array(random.pick([1, 3000]))
    const followingPercent = random.pick([0, 30, 99])
    const flood = Array.from({ length: 2100 + random.below(3000) }, (_, i) => {
      const [data, told] = [block.subarray(0), Object.assign(new Told(), { peer: 'a', canceled: random.chance(5) })]
      table.add(
        BigInt(i + 1),
        data,
        told,
        0,
        undefined,
        i > 0 && random.chance(followingPercent) ? 'following' : 'held',
      )
      return told.canceled ? [] : [data]
    }).flat()
    let next = 0
    for (let turn = 0; turn < 20; turn++) {
      assert(table.waiting.release(() => true))
      assert(table.inFlightCount - next <= 2048, 'more than a batch is released')
      table.handOver((batch) => {
        assert((batch.length - 1) * block.length < 4 * 2 ** 20, 'a batch is too large')
        if (turn < 10 && random.chance(30)) return undefined
        for (const data of batch) assert(data === flood[next++], 'a proposal is out of order')
        return 1 as Term
      })
    }
    assert.deepEqual([next, table.count], [flood.length, flood.length])
  }),
)
