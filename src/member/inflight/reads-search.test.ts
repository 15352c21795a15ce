// Random runs of the waits for read indexes and for the state machine, against models that know each reader's result.
import assert from 'node:assert/strict'
import t from 'tap'
import { type SeededRandom, forSeeds, hasFixedSeeds, seedsToRun } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import { Told } from '#support/member.ts'
import { type Index, type MemberId, index } from '../../base/index.ts'
import { REQUEST_BUDGET_MS, type Status } from '../../env/index.ts'
import { errors } from '../../proto/index.ts'
import { AppliedWaits } from './applied-waits.ts'
import { ReadBarrier } from './read-barrier.ts'
import { ReplicaLag } from './replica-lag.ts'
import { RequestIds } from './request-ids.ts'

const SEEDS = hasFixedSeeds() ? 10 : 300
const STEPS = 150

/** A request for a read index, with the oldest index that consensus may give. */
interface Request {
  readonly context: Uint8Array
  readonly index: Index
  readonly askedMs: number
}

interface Reader {
  readonly readsNoData: boolean
  /** Requests that were sent for it. */
  readonly requests: Request[]
  /** Its confirmed read index. */
  index?: Index
  /** The result that it must get next. */
  due?: Status | 'ready'
}

class BarrierRun {
  readonly #random: SeededRandom
  readonly #clock = new HandClock()
  readonly #barrier: ReadBarrier
  readonly #limits: { readonly timeoutMs: number; readonly waitersMax: number }
  readonly #slowPercent: number
  readonly #readers = new Set<Reader>()
  readonly #requests: Request[] = []
  #committed = 0
  #applied = 0
  #isMidEntry = false
  #isOnlyVoter = false
  #refuses = false

  constructor(random: SeededRandom) {
    this.#random = random
    this.#limits = { timeoutMs: random.pick([1000, 3000]), waitersMax: random.pick([4, 30]) }
    this.#slowPercent = random.pick([0, 50])
    this.#barrier = new ReadBarrier({
      ...this.#limits,
      clock: this.#clock,
      applied: index(0),
      ids: new RequestIds(1n as MemberId, 0),
      driver: { readIndex: (context) => this.#onRequest(context) },
      slow: { inc: () => undefined },
      isMidEntry: () => this.#isMidEntry,
    })
  }

  async play(): Promise<void> {
    const random = this.#random
    for (let left = STEPS; left > 0; left--) {
      await random.weighted<() => unknown>([
        [6, () => Array.from({ length: 1 + random.below(3) }, () => this.#read())],
        [6, () => this.#answer(this.#requests.at(-random.pick([1, 1, 1, 2, 3])))],
        [3, () => this.#committed++],
        [3, () => this.#apply()],
        [3, () => this.#tick()],
        [3, () => this.#settle()],
        [1, () => this.#changeLeader()],
        [1, () => this.#barrier.retry()],
        [1, () => this.#barrier.onReadIndex(Uint8Array.of(...(this.#requests.at(-1)?.context ?? []), 0), index(0))],
        [1, () => (this.#isMidEntry = random.chance(50))],
        [1, () => (this.#isOnlyVoter = random.chance(20))],
      ])()
      assert.equal(this.#barrier.waiting, this.#readers.size)
      this.#refuses ||= left < 10 && random.chance(10)
      if (this.#refuses) this.#barrier.refuse()
    }
    this.#refuses = true
    for (const reader of this.#readers) reader.due = errors.stopped
    this.#barrier.close()
    await this.#settle()
    assert.equal(this.#barrier.waiting, 0)
  }

  #undecided(): Reader[] {
    return [...this.#readers].filter(({ due }) => due === undefined)
  }

  #asking(): Reader[] {
    return this.#undecided().filter((reader) => reader.requests.length > 0 && reader.index === undefined)
  }

  #read(): void {
    const [random, committed] = [this.#random, this.#committed]
    const reader: Reader = { readsNoData: random.chance(25), requests: [] }
    if (this.#refuses) reader.due = errors.stopped
    else if (this.#readers.size >= this.#limits.waitersMax) reader.due = errors.tooManyRequests
    this.#readers.add(reader)
    const end = (result: Reader['due']): void => {
      assert(this.#readers.delete(reader), 'a reader gets two results')
      assert.equal(result, reader.due)
    }
    const onReady = (): void => {
      assert(reader.readsNoData || this.#applied >= committed, 'a read is stale')
      end('ready')
      if (random.chance(this.#slowPercent)) this.#clock.skip(REQUEST_BUDGET_MS)
      if (random.chance(15)) this.#read()
    }
    this.#barrier.wait({ readsNoData: reader.readsNoData, onReady, onFailed: end })
  }

  #onRequest(context: Uint8Array): void {
    const request = { context, index: index(this.#committed), askedMs: this.#clock.monotonicMs() }
    const asking = this.#asking()
    const batch = asking.length > 0 ? asking : this.#undecided().filter(({ requests }) => requests.length === 0)
    assert(batch.length > 0, 'nobody waits for a request')
    for (const { requests } of batch) requests.push(request)
    this.#requests.push(request)
    if (this.#isOnlyVoter) this.#answer(request)
  }

  #answer(request: Request | undefined): void {
    if (request === undefined) return
    const batch = this.#asking().filter(({ requests }) => requests.includes(request))
    for (const reader of batch) reader.index = request.index
    this.#expectReady(batch.length > 0 && this.#isMidEntry)
    this.#barrier.onReadIndex(request.context, request.index)
  }

  #expectReady(withProbes: boolean): void {
    for (const reader of this.#undecided())
      if (reader.index !== undefined && (reader.index <= this.#applied || (withProbes && reader.readsNoData)))
        reader.due = 'ready'
  }

  #apply(): void {
    this.#applied += this.#random.below(this.#committed - this.#applied + 1)
    this.#expectReady(false)
    this.#barrier.onApplied(index(this.#applied))
  }

  #changeLeader(): void {
    for (const reader of this.#asking()) reader.due = errors.leaderChanged
    this.#barrier.onLeaderChanged()
  }

  #tick(): void {
    this.#clock.skip(this.#random.pick([100, 500]))
    const [nowMs, [asker], sent] = [this.#clock.monotonicMs(), this.#asking(), this.#requests.length]
    this.#expectReady(this.#isMidEntry)
    for (const reader of this.#undecided())
      if (nowMs - (reader.requests[0]?.askedMs ?? nowMs) >= this.#limits.timeoutMs) reader.due = errors.timeout
    const repeats = this.#asking().some(({ requests }) => nowMs - requests.at(-1)!.askedMs >= 500)
    assert.equal(this.#barrier.tick(nowMs), asker?.due === errors.timeout)
    assert.equal(this.#requests.length - sent, Number(repeats))
  }

  async #settle(): Promise<void> {
    await this.#clock.settle()
    assert.equal(this.#undecided().length, this.#readers.size, 'a result is overdue')
    assert(this.#asking().length > 0 || this.#undecided().every(({ requests }) => requests.length > 0), 'nobody asks')
  }
}

function playAppliedWaits(random: SeededRandom): void {
  const [clock, node, machine] = [new HandClock(), { committed: index(0) }, { appliedIndex: index(0) }]
  const waits = new AppliedWaits({ clock, driver: { node }, machine })
  let open: { readonly told: Told; readonly committed: Index; readonly endMs: number }[] = []
  const wait = (): void => {
    open.push({ told: new Told(), committed: node.committed, endMs: clock.monotonicMs() + 1000 })
    waits.wait(open.at(-1)!.told)
  }
  const apply = (): void => {
    machine.appliedIndex = index(Math.min(node.committed, machine.appliedIndex + random.below(5)))
    waits.onApplied(machine.appliedIndex)
  }
  const tick = (): void => {
    clock.skip(random.pick([250, 500]))
    waits.tick(clock.monotonicMs())
  }
  for (let step = 0; step < STEPS; step++) {
    random.pick([wait, wait, apply, tick, () => (node.committed = index(node.committed + 1))])()
    for (const { told, committed, endMs } of open) {
      const failure = clock.monotonicMs() >= endMs ? errors.timeoutWaitAppliedIndex.message : ''
      assert.equal(told.answers.join(), committed <= machine.appliedIndex ? 'ok' : failure)
    }
    open = open.filter(({ told }) => told.last === undefined)
  }
  waits.close()
  wait()
  for (const { told } of open) assert.equal(told.answers.join(), errors.stopped.message)
}

function playReplicaLag(random: SeededRandom): void {
  const [clock, machine] = [new HandClock(), { appliedIndex: index(0) }]
  const [asked, answered]: [Request[], Request[]] = [[], []]
  let committed = 0
  const readIndex = (context: Uint8Array): void => {
    // A replica remembers 64 probes, and ignores the response to an older one.
    const count = asked.push({ context, index: index(committed), askedMs: clock.monotonicMs() })
    if (count > 64) lag.onReadIndex(asked.shift()!.context, index(0))
  }
  const lag = new ReplicaLag({ clock, machine, ids: new RequestIds(1n as MemberId, 0), driver: { readIndex } })
  const answer = (): void => {
    for (const request of asked.splice(random.below(asked.length + 1), 1)) {
      answered.push({ ...request, index: index(committed) })
      lag.onReadIndex(request.context, index(committed))
    }
  }
  const probes = random.pick([1, 8])
  for (let step = 0; step < STEPS; step++) {
    clock.skip(10)
    random.weighted<() => unknown>([
      [probes, () => lag.measure()],
      [1, answer],
      [1, () => committed++],
      [1, () => (machine.appliedIndex = index(Math.min(committed, machine.appliedIndex + random.below(4))))],
    ])()
    const passedMs = answered.filter((each) => each.index <= machine.appliedIndex).map(({ askedMs }) => askedMs)
    if (random.chance(30)) assert.equal(lag.ms, clock.monotonicMs() - Math.max(...passedMs))
  }
}

t.test('a reader continues exactly when its own read index is applied', () =>
  forSeeds(seedsToRun(SEEDS), (random) => new BarrierRun(random).play()),
)

t.test('a wait ends with the commit index of its start, or after a second', () =>
  forSeeds(seedsToRun(SEEDS), playAppliedWaits),
)

t.test('the lag of a replica is the age of its newest probe that has passed', () =>
  forSeeds(seedsToRun(SEEDS), playReplicaLag),
)
