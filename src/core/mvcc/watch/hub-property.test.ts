// Compares the hub with a simple model, the whole history filtered, over random writes, watchers, slow readers,
// huge revisions, cold rows whose fetches end in any order, compactions and snapshots. Every watcher must receive
// exactly its events, once, in order, in whole revisions; progress notices must never be early; the buffer of a slow
// reader must stay bounded; and no byte or pin may be left at the end.
//
// Some seeds add large values, little memory, clients that pause within a response or stop reading, permissions that
// change, refused requests, and calls that end while a response is sent.
import t from 'tap'
import { hasFixedSeeds, type SeededRandom, seededRandom, seedsToRun } from '#support/base.ts'
import { Code } from '../../../env/index.ts'
import { THROTTLED_RESPONSE_BYTES } from './backlog.ts'
import { CANCEL_REASON } from './create.ts'
import { WatchHub } from './hub.ts'
import { etcdserverpb } from '../../../proto/index.ts'
import type { Change } from './source.ts'
import { type HubStream, STALLED_MS } from './stream.ts'
import {
  createRequest,
  headerFor,
  key,
  MemorySource,
  type Operation,
  readEvent,
  type ReadEvent,
  sizeOf,
} from '#support/core/mvcc/watch.ts'
import { check } from '#support/core/mvcc/search/check.ts'
import { ModelMemory } from '#support/core/mvcc/watch/model-memory.ts'
import { ModelSink } from '#support/core/mvcc/watch/model-sink.ts'
import { HubTurns } from '#support/core/mvcc/watch/turns.ts'

const SEEDS = 70
const STEPS = 500
const ROUNDS_MAX = 10_000
/** Size of the events of one block, as in large-response.ts. */
const BLOCK_BYTES = 128 * 1024
/** Values are cut from it, so that bytes from a wrong place differ. */
const NOISE = Buffer.alloc(2 * BLOCK_BYTES, seededRandom(1).bytes(4099))
const USERS = ['ann', 'bob', 'eve']
const DENIED = { code: Code.permissionDenied, message: 'denied' }
const DENIED_REASON = 'rpc error: code = PermissionDenied desc = denied'

/** The fixed seeds must exceed these counts. */
const COUNTS_MIN = {
  sent: 100 * SEEDS,
  events: 100 * SEEDS,
  progress: SEEDS,
  live: SEEDS,
  compactions: SEEDS / 5,
  large: SEEDS,
  fetches: SEEDS,
  /** Large responses that a compaction broke off. */
  overtaken: 2,
  /** Blocks for which a large response had to find its place in the history again. */
  resumed: 20,
  /** Claims of memory that were refused, and streams that were called after that. */
  waited: 20,
  called: 20,
  /** Events that used the reserve, and streams that a tick woke for it. */
  passed: 20,
  offered: 5,
  /** Streams that ended: their client read nothing, sent too many requests, or left within `send`. */
  stalled: 2,
  overflows: 2,
  broken: 2,
  /** Watchers that lost their permission, or were not created. */
  revoked: 20,
  refused: 20,
}
type Counted = keyof typeof COUNTS_MIN

interface Expected {
  readonly id: bigint
  readonly lo: string
  readonly hi: string
  readonly filters: number[]
  readonly prevKv: boolean
  readonly fragment: boolean
  readonly notify: boolean
  readonly startRevision: number
  /** Everything below this revision was received. */
  next: number
  compacted: boolean
  /**
   * True when no compaction may cancel it or take its previous values: holds never end, and it started at the newest
   * revision or later.
   */
  immune: boolean
  pieces: Uint8Array[]
  /** Revision in the header of the first of `pieces`. */
  firstHeaderRevision?: number
}

class Run {
  readonly random: SeededRandom
  source = new MemorySource()
  readonly hub: WatchHub
  readonly memory: ModelMemory
  readonly clients: ModelClient[] = []
  readonly denied = new Set<string | undefined>()
  nowMs = 0
  readonly turns: HubTurns
  readonly holdsEnd: boolean
  readonly hasLargeValues: boolean
  readonly fragmentBytes: number
  readonly watchersMax: number
  readonly controlWhileFullMax: number
  breakPercent: number
  /** Whether single large events are frequent, and compete for a reserve that holds few of them. */
  readonly #isCrowded: boolean
  readonly #permissionsChange: boolean
  /** Zero in some runs, so that the hub's work piles up. */
  readonly #restPercent: number
  readonly #counts: Map<string, number>
  /** Rises with everything that is counted. */
  #activity = 0
  /** Bytes that are left for large values. Each is copied for all its watchers, which takes time. */
  #valueBytesLeft = 32 * BLOCK_BYTES

  constructor(seed: number, counts: Map<string, number>) {
    this.#counts = counts
    this.random = seededRandom(seed)
    const { below, chance, pick } = this.random
    this.source.sliceMax = 1 + below(20)
    const coldPercent = pick([0, 10, 60])
    this.source.isCold = () => chance(coldPercent)
    this.holdsEnd = chance(30)
    this.#isCrowded = seed % 5 === 0
    this.hasLargeValues = chance(40) || this.#isCrowded
    /** Returns a limit of bytes. Beside large values, it is often of their size. */
    const scaled = (bytes: number): number => (this.hasLargeValues && chance(50) ? 1500 * bytes : bytes)
    this.fragmentBytes = scaled(120)
    this.watchersMax = chance(10) ? 8 : Infinity
    this.controlWhileFullMax = chance(15) ? below(4) : Infinity
    this.breakPercent = chance(20) ? 3 : 0
    this.#permissionsChange = chance(25)
    this.#restPercent = pick([0, 30, 100])
    const isTight = chance(this.hasLargeValues ? 90 : 70)
    const backlogBytes = !isTight ? 2 ** 28 : 1 + below(this.hasLargeValues ? pick([4000, 200_000, 2 ** 20]) : 4000)
    const floors = chance(this.hasLargeValues ? 80 : 30) ? [100, 40_000, 150_000] : []
    this.memory = new ModelMemory(this.random, backlogBytes, this.#isCrowded ? [40_000, 80_000] : floors)
    this.turns = new HubTurns(isTight ? 1 + below(60) : Infinity)
    this.hub = new WatchHub(this.source, {
      random: this.random,
      header: headerFor,
      scheduler: this.turns.scheduler,
      fragmentBytes: this.fragmentBytes,
      progressIntervalMs: 1000,
      memory: this.memory,
      recheck: (user) => (this.denied.has(user) ? DENIED : undefined),
      limits: {
        stepUnits: pick([0.1, 1, 1, 1]),
        passWatchers: 1 + below(8),
        passRevisions: 2 + below(40),
        arrivalUnits: pick([1, 30, Infinity]),
        batchRevisions: 1 + below(10),
        batchBytes: scaled(50 + below(500)),
        batchBytesMin: 50,
        backlogBytes,
        watchersMax: this.watchersMax,
        controlWhileFullMax: this.controlWhileFullMax,
        ...(isTight && { revisionEvents: 1 + below(8), revisionBytes: scaled(50 + below(300)) }),
      },
    })
  }

  count(what: Counted, times = 1): void {
    this.#counts.set(what, (this.#counts.get(what) ?? 0) + times)
    this.#activity++
  }

  chance(percent: number): boolean {
    return this.random.chance(percent)
  }

  name(): string {
    return String.fromCharCode(97 + this.random.below(6)) + (this.chance(40) ? String(this.random.below(3)) : '')
  }

  commit(): Change[] {
    if (this.#isCrowded && this.chance(40))
      return this.source.commit([{ kind: 'put', key: key(this.name()), value: this.#largeValue() }])
    const operations: Operation[] = []
    const isLarge = this.hasLargeValues && this.#valueBytesLeft > 0 && this.hub.watcherCount > 2 && this.chance(15)
    const more = this.chance(isLarge ? 40 : 5) ? 40 : this.chance(40) ? 5 : 1
    for (let i = 1 + this.random.below(more); i > 0; i--) {
      const name = key(this.name())
      if (this.chance(30)) operations.push({ kind: 'delete', key: name })
      else operations.push({ kind: 'put', key: name, ...(isLarge && { value: this.#largeValue() }) })
    }
    return this.source.commit(operations)
  }

  #largeValue(): Uint8Array {
    const { below, chance, pick } = this.random
    const sizeBytes = (chance(3) ? BLOCK_BYTES : pick([40, 5000, THROTTLED_RESPONSE_BYTES, 35_000, 35_000])) - below(40)
    this.#valueBytesLeft -= sizeBytes
    return NOISE.subarray(below(4096)).subarray(0, sizeBytes)
  }

  step(): Promise<void> | undefined {
    const dice = this.random.below(105)
    if (dice < 33) {
      const changes = this.commit()
      if (changes.length > 0) this.hub.publish(this.source.revision, changes.length > 4 ? undefined : changes)
    } else if (dice < 55) this.turns.run(1 + this.random.below(60))
    else if (dice < 60 && this.clients.length < 6) this.clients.push(new ModelClient(this))
    else if (dice < 70) this.anyClient()?.create()
    else if (dice < 74) this.anyClient()?.cancel()
    else if (dice < 88) this.anyClient()?.readSome()
    else if (dice < 91) this.anyClient()?.requestProgress()
    else if (dice < 95) {
      if (this.holdsEnd) this.source.expirePins()
      this.hub.tick((this.nowMs += 600))
    } else if (dice < 97) this.compact()
    else if (dice < 98) {
      for (let i = this.random.below(4); i > 0; i--) this.commit()
      this.source = this.source.replaced()
      this.hub.restored(this.source)
      for (const client of this.clients) client.onRestored()
    } else if (dice < 99) this.anyClient()?.close()
    else if (dice < 101) this.memory.change()
    else if (dice < 103) this.#changePermissions()
    else if (this.chance(this.#restPercent)) return this.#wait()
    return undefined
  }

  #changePermissions(): void {
    if (!this.#permissionsChange) return
    do {
      this.denied.clear()
      if (this.chance(70)) this.denied.add(this.random.pick(USERS))
      this.hub.permissionsChanged()
      if (this.chance(50)) this.turns.run(1 + this.random.below(10))
    } while (this.chance(40))
  }

  /** Lets time pass in which no client reads. */
  async #wait(): Promise<void> {
    await this.#rest()
    if (this.chance(50)) return
    this.nowMs += this.random.pick([STALLED_MS / 2, STALLED_MS - 1, STALLED_MS])
    await this.#rest()
  }

  compact(): void {
    const { compactRevision, revision } = this.source
    const some = compactRevision + this.random.below(1 + ((revision - compactRevision) >> 1))
    this.source.compactRevision = this.chance(30) ? revision : some
  }

  /** Completes one of the fetches in flight. */
  async completeFetch(): Promise<void> {
    const { fetches } = this.source
    fetches.splice(this.random.below(fetches.length), 1)[0]!()
    this.count('fetches')
    for (let i = 0; i < 8; i++) await Promise.resolve()
  }

  anyClient(): ModelClient | undefined {
    return this.clients[this.random.below(Math.max(1, this.clients.length))]
  }

  /** Runs turns and fetches until the hub has none left. */
  async #work(): Promise<void> {
    for (let rounds = 0; this.turns.run(1000) || this.source.fetches.length > 0; rounds++) {
      check(rounds < ROUNDS_MAX, 'the hub never runs out of work')
      if (this.source.fetches.length > 0) await this.completeFetch()
    }
  }

  /** Lets the hub do all that it can while no client reads. Then recounts its memory, and checks why clients wait. */
  async #rest(): Promise<void> {
    const { hub, memory, clients } = this
    // Gathered watchers wait for two ticks, and a third one recounts.
    for (let ticks = 0, quietTicks = 0; quietTicks < 3; ticks++) {
      check(ticks < ROUNDS_MAX, 'the hub never comes to rest')
      const before = this.#activity
      hub.tick(this.nowMs)
      await this.#work()
      quietTicks = this.#activity === before ? quietTicks + 1 : 0
    }
    for (const client of clients) client.checkAtRest()
    const sum = (of: (sink: ModelSink) => number): number => clients.reduce((all, { sink }) => all + of(sink), 0)
    const largeBytes = hub.backlogBytes - sum((sink) => sink.heldBytes)
    const largeBytesMax = sum((sink) => sink.stream.largeCount) > 0 ? memory.largeBytesMax : 0
    check(largeBytes >= 0 && largeBytes <= largeBytesMax, `${largeBytes} bytes are counted for large responses`)
    check(memory.waiting.size === 0 || hub.backlogBytes >= memory.usableBytes, 'streams wait for free memory')
    check(hub.watcherCount === sum((sink) => sink.users.size), 'watchers are miscounted')
    check(hub.streamCount === clients.length, 'streams are miscounted')
  }

  /** Lets all clients read everything; afterwards no event may be missing. */
  async settle(): Promise<void> {
    const hasUnread = (): boolean => this.clients.some(({ sink }) => sink.responses.length > 0)
    for (let rounds = 0; rounds === 0 || hasUnread(); rounds++) {
      check(rounds < ROUNDS_MAX, 'a response never ends')
      for (const client of [...this.clients]) client.read(1000)
      await this.#work()
      if (!hasUnread()) await this.#rest()
    }
    this.breakPercent = 0
    check(this.source.pins.length === 0, 'a pin is left')
    check(this.hub.behindCount === 0, 'somebody is still behind')
    for (const client of this.clients) {
      // A stream whose watchers are all up to date must answer.
      const covered = [...client.watchers.values()].every(
        (w) => !w.compacted && w.startRevision <= this.source.revision,
      )
      client.stream.requestProgress()
      while (this.turns.run(1000));
      check(client.read(10) === (covered && client.watchers.size > 0 ? 1 : 0), 'progress after everything was read')
    }
    for (const client of [...this.clients]) client.close()
    while (this.turns.run(1000));
    check(this.hub.backlogBytes === 0 && this.hub.watcherCount === 0, 'bytes or watchers are left')
    check(this.hub.watcherBytes === 0, 'bytes of watchers are left')
    // A new stream must be offered the whole reserve.
    this.clients.push(new ModelClient(this))
    await this.#rest()
  }
}

class ModelClient {
  readonly run: Run
  readonly sink: ModelSink
  readonly stream: HubStream
  readonly watchers = new Map<bigint, Expected>()
  /** Whether the source of a large response has yielded a promise that is still pending. */
  isAsleep = false
  /** Requests in order, each to be answered by a created response. `refusal` is empty unless it must be refused. */
  readonly #asked: (Omit<Expected, 'next'> & { refusal: string })[] = []
  readonly #canceling: bigint[] = []
  readonly #readPercent: number
  /** Blocks of large responses after which the client pauses. */
  readonly #blocksMax: number
  #nextId = 0n
  /** Whether the last block came from a scan that ended with it. */
  #hasLostScan = false
  /** The hub's bytes before the current pull from a large response. */
  #backlogBytes = 0
  #isRestored = false

  constructor(run: Run) {
    this.run = run
    const { chance, pick } = run.random
    this.#readPercent = chance(15) ? 5 : 100
    this.#blocksMax = pick([1, 3, Infinity, Infinity])
    const markBytes = chance(30) ? Infinity : run.hasLargeValues && chance(50) ? 100_000 : 150
    this.sink = new ModelSink(
      run,
      markBytes,
      () => this.close(),
      (response) => this.#receive(response),
    )
    this.stream = this.sink.stream
    this.sink.onPulled = (item) => {
      if (item instanceof Promise) {
        this.isAsleep = true
        void item.then(() => (this.isAsleep = false))
      } else if (item !== undefined) {
        // Each response begins with a head, which does not count whole.
        if (this.#hasLostScan && item.countsWhole === true) run.count('resumed')
        this.#hasLostScan = item.countsWhole === true
        run.memory.checkPull(this.#backlogBytes, run.hub.backlogBytes)
      }
      this.#backlogBytes = run.hub.backlogBytes
    }
  }

  request(fields: Partial<etcdserverpb.WatchRequest>): void {
    this.stream.onRequest(Object.assign(new etcdserverpb.WatchRequest(), fields))
  }

  requestProgress(): void {
    do this.request({ progressRequest: new etcdserverpb.WatchProgressRequest() })
    while (this.run.chance(40))
  }

  create(): void {
    const { run } = this
    const single = run.chance(run.hasLargeValues ? 20 : 40)
    const lo = run.chance(run.hasLargeValues ? 40 : 5) ? '' : run.name()
    const hi = single ? '' : run.chance(run.hasLargeValues ? 50 : 20) ? '\0' : run.chance(5) ? 'c' : lo + '\xff'
    const { revision, compactRevision } = run.source
    const start = run.random.below(100)
    const startRevision =
      start < 1
        ? -1
        : start < 35
          ? 0
          : start < 80
            ? 1 + run.random.below(revision)
            : revision + 1 + run.random.below(10)
    const flags = {
      prevKv: run.chance(30),
      fragment: run.chance(30),
      filters: [[], [], [], [0], [1]][run.random.below(5)]!,
    }
    const notify = run.chance(30)
    const immune = !run.holdsEnd && (startRevision === 0 || startRevision > revision) && compactRevision >= 0
    const user = run.chance(20) ? undefined : run.random.pick(USERS)
    // IDs that differ by 64 share a slot in shared-responses.ts.
    const watchId = run.chance(20) ? run.random.pick([1n, 2n, 3n, 64n, 65n, 2n ** 40n]) : 0n
    const refusals: [boolean, string][] = [
      [startRevision < 0, CANCEL_REASON.negativeStart],
      [run.denied.has(user), DENIED_REASON],
      [hi > '\0' && hi <= lo, CANCEL_REASON.emptyRange],
      [watchId !== 0n && this.sink.users.has(watchId), CANCEL_REASON.duplicateId],
      [run.hub.watcherCount >= run.watchersMax, CANCEL_REASON.tooManyWatchers],
      [!run.memory.hasRoomFor(), CANCEL_REASON.noMemory],
    ]
    const refusal = refusals.find(([applies]) => applies)?.[1] ?? ''
    const id = refusal === '' ? watchId || this.#freeId() : -1n
    if (refusal === '') this.sink.users.set(id, user)
    this.#asked.push({ id, refusal, lo, hi, ...flags, notify, startRevision, compacted: false, immune, pieces: [] })
    const request = createRequest({ on: lo, end: hi, watchId, startRevision, progressNotify: notify, ...flags })
    if (user === undefined) this.request({ createRequest: request })
    else this.stream.create(request, user, () => (run.denied.has(user) ? DENIED : undefined))
  }

  #freeId(): bigint {
    while (this.sink.users.has(this.#nextId)) this.#nextId++
    return this.#nextId++
  }

  cancel(): void {
    const watchId = this.run.random.pick([...this.sink.users.keys(), 1n])
    if (this.sink.users.has(watchId)) this.#canceling.push(watchId)
    this.request({ cancelRequest: Object.assign(new etcdserverpb.WatchCancelRequest(), { watchId }) })
    check(!this.sink.users.has(watchId), 'a cancellation has no answer')
  }

  /** A snapshot makes every watcher read history again, where a compaction may overtake it. */
  onRestored(): void {
    this.#isRestored = true
    for (const watcher of [...this.watchers.values(), ...this.#asked]) watcher.immune = false
  }

  close(): void {
    const { clients, memory } = this.run
    memory.waiting.delete(this.sink)
    this.stream.close()
    this.sink.abandon()
    if (clients.includes(this)) clients.splice(clients.indexOf(this), 1)
  }

  readSome(): void {
    const { below, chance } = this.run.random
    if (!chance(this.#readPercent)) return
    this.read(1 + below(6), this.#blocksMax)
    // This request arrives before the hub has noticed the read.
    if (chance(10)) this.create()
  }

  read(count: number, blocks = Infinity): number {
    const { run, sink } = this
    sink.blocksLeft = this.isAsleep ? 0 : blocks
    this.#backlogBytes = run.hub.backlogBytes
    const responses = sink.read(count)
    for (const response of responses) this.#receive(response)
    if (sink.failure !== undefined) {
      const watcher = this.watchers.get(sink.responses[0]!.watchId)!
      const lostRevision = run.source.compactRevision - (watcher.prevKv ? 0 : 1)
      check(run.holdsEnd || this.#isRestored, 'a large response failed although its history is held')
      check(this.missing(watcher, lostRevision).length > 0, 'a large response failed although its history is there')
      run.count('overtaken')
      this.close()
    } else if (!sink.full) this.stream.drained()
    return responses.length
  }

  /** Checks that only the client's own unread responses, or the lack of memory, hold back its events. */
  checkAtRest(): void {
    const { run, sink } = this
    sink.checkAtRest()
    const isThrottled = sink.heldBytes > THROTTLED_RESPONSE_BYTES && run.memory.isFull(run.hub.backlogBytes)
    if (sink.full || isThrottled || run.memory.waiting.has(sink)) return
    check(!this.stream.isCatchingUp, 'a stream is behind without a reason')
    if (sink.responses.length > 0) return
    check(this.#asked.length === 0, 'a request has no answer')
    for (const watcher of this.watchers.values())
      check(watcher.compacted || this.missing(watcher, Infinity).length === 0, 'events are missing')
  }

  /** Returns the events of revisions `[next, upTo]` that the watcher must receive. */
  missing(watcher: Expected, upTo: number): Change[] {
    const { lo, hi, filters, next } = watcher
    return this.run.source.log.filter(
      ({ main, key: name, kind }) =>
        main >= next &&
        main <= upTo &&
        (hi === '' ? name === lo : name >= lo && (hi === '\0' || name < hi)) &&
        !filters.includes(kind === 'put' ? 0 : 1),
    )
  }

  #receive(response: etcdserverpb.WatchResponse): void {
    const { run } = this
    const { header, watchId, created, canceled, cancelReason, compactRevision, events } = response
    const revision = header?.revision ?? -1
    if (created) {
      const asked = this.#asked.shift()!
      check(watchId === asked.id && !this.watchers.has(watchId), 'a created response with a wrong ID')
      check(cancelReason === asked.refusal && canceled === (cancelReason !== ''), 'a wrong refusal')
      check(events.length === 0, 'a created response with events')
      if (canceled) return run.count('refused')
      const next = asked.startRevision === 0 ? revision + 1 : asked.startRevision
      this.watchers.set(watchId, { ...asked, next })
      return
    }
    if (watchId === -1n) {
      check(this.watchers.size > 0, 'progress for nobody')
      for (const watcher of this.watchers.values()) this.#progress(watcher, revision)
      return
    }
    const watcher = this.watchers.get(watchId)
    check(watcher !== undefined, 'a response for an unknown watcher')
    if (canceled && compactRevision === 0) {
      check(cancelReason === DENIED_REASON || this.#canceling.shift() === watchId, 'canceled without being asked')
      this.watchers.delete(watchId)
    } else if (canceled) {
      check(!watcher.compacted && !watcher.immune, 'compaction hit a watcher in sync')
      check(revision === 0 && watcher.next < compactRevision, 'compaction cancelled a watcher it did not overtake')
      watcher.compacted = true
      run.count('compactions')
    } else if (events.length === 0) {
      check(watcher.notify, 'progress was not asked for')
      this.#progress(watcher, revision)
    } else this.#events(watcher, response, revision)
  }

  #progress(watcher: Expected, revision: number): void {
    check(!watcher.compacted && watcher.startRevision <= revision, 'progress before the start')
    check(this.missing(watcher, revision).length === 0, 'progress came before events')
    check(revision >= watcher.next - 1, 'progress goes back')
    watcher.next = revision + 1
    this.run.count('progress')
  }

  #events(watcher: Expected, response: etcdserverpb.WatchResponse, revision: number): void {
    const { run } = this
    check(!watcher.compacted, 'events after the cancel')
    if (watcher.pieces.length === 0) watcher.firstHeaderRevision = revision
    check(revision === watcher.firstHeaderRevision, 'fragments have different headers')
    watcher.pieces.push(...response.events)
    if (response.fragment) {
      check(watcher.fragment && response.events.length > 0, 'an unwanted fragment')
      check(response.events.length === 1 || sizeOf(response) < run.fragmentBytes + 20, 'a fragment above the threshold')
      return
    }
    const events = watcher.pieces.map(readEvent)
    watcher.pieces = []
    const last = events.at(-1)!.revision
    check(last <= revision, 'the header is behind the events')
    const wanted = this.missing(watcher, last)
    check(this.missing(watcher, revision).length === wanted.length, 'the header is ahead of the events')
    check(events.length === wanted.length, `got ${events.length} events up to ${last}, expected ${wanted.length}`)
    events.forEach((event, i) => {
      this.#compare(watcher, event, wanted[i]!)
    })
    watcher.next = last + 1
    run.count('events', events.length)
    if (last === revision) run.count('live')
  }

  #compare(watcher: Expected, event: ReadEvent, change: Change): void {
    const { run } = this
    const same = event.kind === change.kind && event.key === change.key && event.revision === change.main
    check(same && Buffer.compare(event.kv, change.kv) === 0, 'another event was expected')
    if (event.prevKv !== undefined) {
      const before = run.source.stateAt(change.key, change.main - 1)
      check(watcher.prevKv && before !== undefined && Buffer.compare(event.prevKv, before) === 0, 'wrong prev_kv')
    } else if (watcher.prevKv && (watcher.immune || change.main - 1 >= run.source.compactRevision)) {
      const created = run.source.log.some(
        ({ main, sub, key: name, kind }) =>
          main === change.main && name === change.key && kind === 'delete' && sub < change.sub,
      )
      check(created || run.source.stateAt(change.key, change.main - 1) === undefined, 'prev_kv is missing')
    }
  }
}

t.test('every watcher receives exactly its events through random operations', async (t) => {
  const counts = new Map<string, number>()
  for (const seed of seedsToRun(SEEDS)) {
    const run = new Run(seed, counts)
    try {
      for (let i = 0; i < STEPS; i++) {
        const wait = run.step()
        if (wait !== undefined || run.clients.some(({ isAsleep }) => isAsleep)) await wait
        if (run.source.fetches.length > 0 && run.chance(40)) await run.completeFetch()
      }
      await run.settle()
    } catch (cause) {
      t.comment(`replay: SEED=${seed} node ${process.argv[1] ?? ''}`)
      throw new Error(`SEED=${seed}: ${String(cause)}`, { cause })
    }
  }
  t.comment(`note: ${JSON.stringify(Object.fromEntries(counts))}`)
  const rare = Object.entries(COUNTS_MIN).filter(([name, least]) => (counts.get(name) ?? 0) <= least)
  if (hasFixedSeeds()) t.strictSame(rare, [], 'every path was taken often')
})
