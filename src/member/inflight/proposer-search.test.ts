// Random runs of a proposer through all stages. Its memory is small, so that a few writes fill the places in flight.
import assert from 'node:assert/strict'
import t from 'tap'
import { type LeaseId, type MemberId, NO_MEMBER, NO_TERM, RingQueue, type Term } from '../../base/index.js'
import { MEMBER, noMetrics } from '../../env/index.js'
import { type SeededRandom, hasFixedSeeds, seededRandom, seedsToRun } from '#support/base.js'
import { HandClock } from '#support/env.js'
import { Told } from '#support/member.js'
import { errors, etcdserverpb, messageOf } from '../../proto/index.js'
import { PendingProposals } from './pending-proposals.js'
import { Proposer, type ProposerOptions } from './proposer.js'
import { RequestDurations } from './request-durations.js'
import { RequestIds } from './request-ids.js'

const { InternalRaftRequest, InternalRaftRequestCodec, RequestOp, TxnRequest } = etcdserverpb
const OUTCOME = { response: undefined, status: undefined, swept: undefined }
const LEADER = 2n as MemberId

interface Write {
  readonly fields: Partial<etcdserverpb.InternalRaftRequest>
  /** Keys and leases that it names, and those for which it follows earlier writes that add data. */
  readonly uses: readonly string[]
  readonly orders: readonly string[]
}

function drawWrite(random: SeededRandom): Write {
  const [name, other, id] = [random.below(6), random.below(6), BigInt(1 + random.below(3)) as LeaseId]
  const [key, keys, lease] = [Uint8Array.of(name + 1), [`${name}`], `lease ${id}`]
  const range = [...keys, `${name + 1}`]
  const put = messageOf(etcdserverpb.PutRequest, { key, lease: id, value: new Uint8Array(random.below(100)) })
  const deleteRange = messageOf(etcdserverpb.DeleteRangeRequest, { key, rangeEnd: Uint8Array.of(name + 3) })
  const nested = (op: Partial<etcdserverpb.RequestOp>): Write['fields'] => {
    const compare = [messageOf(etcdserverpb.Compare, { key: Uint8Array.of(other + 1) })]
    const requestTxn = messageOf(TxnRequest, { compare, success: [messageOf(RequestOp, op)] })
    return { txn: messageOf(TxnRequest, { failure: [messageOf(RequestOp, { requestTxn })] }) }
  }
  const adding = (fields: Write['fields'], ...uses: string[]): Write => ({ fields, uses, orders: [] })
  const deleting = (fields: Write['fields'], ...uses: string[]): Write => ({ fields, uses, orders: uses })
  return random.weighted([
    [8, adding({ put }, ...keys, lease)],
    [2, adding(nested({ requestPut: put }), ...keys, `${other}`, lease)],
    [1, adding({ leaseGrant: messageOf(etcdserverpb.LeaseGrantRequest, { id }) }, lease)],
    [1, deleting({ deleteRange: messageOf(etcdserverpb.DeleteRangeRequest, { key }) }, ...keys)],
    [1, deleting({ deleteRange }, ...range)],
    [1, deleting(nested({ requestDeleteRange: deleteRange }), ...range, `${other}`)],
    [1, deleting({ leaseRevoke: messageOf(etcdserverpb.LeaseRevokeRequest, { id }) }, lease)],
  ])
}

type Call = Told & Write & { readonly peer: string }
interface Recorded {
  readonly id: bigint
  readonly stage: string
  readonly sizeBytes: number
}

const isWaiting = ({ stage }: Recorded): boolean => stage === 'held' || stage === 'following'
const bytesOf = (records: readonly Recorded[]): number => records.reduce((sum, one) => sum + one.sizeBytes, 0)
const mustFollow = (later: Call, earlier: Call): boolean =>
  later.peer === earlier.peer && earlier.orders.length === 0 && later.orders.some((name) => earlier.uses.includes(name))

class Run {
  readonly records = new Set<Recorded>()
  table: PendingProposals | undefined
  readonly #random: SeededRandom
  readonly #clock = new HandClock()
  readonly #proposer: Proposer
  readonly #calls = new Map<bigint, Call>()
  readonly #leadership = { leader: LEADER }
  readonly #proposed = new Set<bigint>()
  readonly #log = new Set<bigint>()
  readonly #onTheWay: bigint[] = []
  readonly #delayed: bigint[] = []
  readonly #unresolved: bigint[] = []
  /** Whether the disk may be full, which lets deletes pass. */
  readonly #mayFill: boolean
  #isFull = false
  #accepts = true
  #term = 1

  constructor(seed: number) {
    const random = (this.#random = seededRandom(seed))
    this.#mayFill = random.chance(30)
    const disk = { isActive: this.#mayFill, admits: () => !this.#isFull, tick: () => undefined }
    this.#proposer = new Proposer({
      observers: [],
      clock: this.#clock,
      ids: new RequestIds(1n as MemberId, 0),
      timeoutMs: random.pick([1500, 7000]),
      requestBytesMax: 1000,
      bytesMax: random.pick([200, 1000]),
      overflow: { fits: () => this.#proposer.pending < 150 } as unknown as ProposerOptions['overflow'],
      admission: { throttles: [['disk', disk]], count: () => undefined },
      driver: { propose: (batch) => this.#propose(batch) },
      leadership: this.#leadership,
      committer: { overloaded: () => false },
      causes: { of: () => errors.timeout },
      durations: new RequestDurations(noMetrics),
      authStore: { enabled: false, revision: 0 },
    })
  }

  async step(): Promise<void> {
    const random = this.#random
    random.weighted<() => unknown>([
      [8, () => Array.from({ length: 1 + random.below(6) }, () => this.#submit())],
      [6, () => this.#apply(random.below(8))],
      [3, () => this.#tick()],
      [2, () => this.#cancel(random.chance(50) ? this.#onTheWay : [...this.#calls.keys()].slice(-5))],
      [1, () => this.#delayed.push(...this.#onTheWay.splice(0, 2))],
      [1, () => this.#onTheWay.push(...this.#delayed.splice(0, 1))],
      [1, () => this.#elect()],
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
    for (const { id, stage } of this.records) if (stage === 'sent' || stage === 'lost') this.#unresolved.push(id)
    for (let i = 0; i < 500 && this.#proposer.pending > 0; i++) {
      this.#apply(Infinity)
      await this.#clock.settle()
      this.#recount()
    }
    assert.equal(this.records.size, 0)
    for (const { answers, orders } of this.#calls.values()) {
      assert.equal(answers.length, 1)
      assert(orders.length === 0 || answers[0] !== errors.noSpace.message, 'a delete gets NOSPACE')
    }
  }

  #submit(): void {
    const call = Object.assign(new Told(), drawWrite(this.#random), { peer: this.#random.pick(['a', 'a', 'a', 'b']) })
    const request = Object.assign(new InternalRaftRequest(), call.fields)
    this.#proposer.submit(request, MEMBER, call)
    this.#calls.set(request.header!.id, call)
  }

  #cancel(ids: readonly bigint[]): void {
    for (const call of ids.flatMap((id) => this.#calls.get(id) ?? [])) call.canceled = true
  }

  #tick(): void {
    this.#clock.skip(300)
    this.#proposer.tick(this.#clock.monotonicMs())
  }

  #propose(batch: readonly Uint8Array[]): Term | undefined {
    if (!this.#accepts) return undefined
    const ids = batch.map((data) => InternalRaftRequestCodec.decode(data).header!.id)
    for (const id of ids) {
      const call = this.#calls.get(id)
      if (call === undefined) continue
      assert(!call.canceled && call.answers.length === 0, 'nobody waits for a proposal')
      if (this.#proposed.has(id) || this.#mayFill) continue
      for (const before of this.#proposed)
        assert(before < id || !mustFollow(this.#calls.get(before)!, call), 'a write has passed one that it must follow')
      this.#proposed.add(id)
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
    assert.deepEqual(
      [table.count, table.bytes, table.releasedBytes, table.inFlightCount],
      [all.length, bytesOf(all), bytesOf(released), released.length - at('lost').length],
    )
    assert.deepEqual(
      [table.waiting.all, table.waiting.held],
      [all.filter(isWaiting), at('held')].map((some) => ({ count: some.length, bytes: bytesOf(some) })),
    )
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
  for (const seed of seedsToRun(40)) {
    const play = async (): Promise<void> => {
      run = new Run(seed)
      for (let i = 0; i < 300; i++) {
        await run.step()
        for (const { stage } of run.records) if (stage !== 'none') stages.add(stage)
      }
      await run.finish()
    }
    await t.resolves(play, `seed ${seed}`)
  }
  if (hasFixedSeeds()) t.same([...stages].sort(), ['applied', 'following', 'held', 'lost', 'sent', 'unsent'])
})
