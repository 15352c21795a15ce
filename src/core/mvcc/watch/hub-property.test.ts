// Compares the hub with a simple model, the whole history filtered, over random writes, watchers, slow readers,
// huge revisions, cold rows whose fetches end in any order, compactions and snapshots. Every watcher must receive
// exactly its events, once, in order, in whole revisions; progress notices must never be early; the buffer of a slow
// reader must stay bounded; and no byte or pin may be left at the end.
import t from 'tap'
import { hasFixedSeeds, seededRandom, seedsToRun } from '#support/base.js'
import type { Random } from '../../../env/index.js'
import { WatchHub } from './hub.js'
import type { etcdserverpb } from '../../../proto/index.js'
import { LargeWatchResponse } from './large-response.js'
import type { Change } from './source.js'
import type { HubStream } from './stream.js'
import {
  createRequest,
  headerFor,
  key,
  MemorySource,
  type Operation,
  readEvent,
  type ReadEvent,
  sizeOf,
  TestSink,
} from '#support/core/mvcc/watch.js'
import { HubTurns } from '#support/core/mvcc/watch/turns.js'

const SEEDS = 120
const STEPS = 500
const MARK_BYTES = 150
const FRAGMENT_BYTES = 120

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
}

class Run {
  readonly seed: number
  readonly random: Random
  source = new MemorySource()
  readonly hub: WatchHub
  readonly clients: ModelClient[] = []
  nowMs = 0
  events = 0
  progress = 0
  compactions = 0
  live = 0
  large = 0
  fetches = 0
  overtaken = 0
  readonly turns: HubTurns
  readonly holdsEnd: boolean

  constructor(seed: number) {
    this.seed = seed
    this.random = seededRandom(seed)
    this.source.sliceMax = 1 + this.random.below(20)
    const coldPercent = [0, 10, 60][this.random.below(3)]!
    this.source.isCold = () => this.chance(coldPercent)
    this.holdsEnd = this.chance(30)
    const isTight = this.chance(70)
    this.turns = new HubTurns(isTight ? 1 + this.random.below(60) : Infinity)
    this.hub = new WatchHub(this.source, {
      random: this.random,
      header: headerFor,
      scheduler: this.turns.scheduler,
      fragmentBytes: FRAGMENT_BYTES,
      progressIntervalMs: 1000,
      limits: {
        stepUnits: 1,
        passWatchers: 1 + this.random.below(8),
        passRevisions: 2 + this.random.below(40),
        arrivalUnits: [1, 30, Infinity][this.random.below(3)]!,
        batchRevisions: 1 + this.random.below(10),
        batchBytes: 50 + this.random.below(500),
        batchBytesMin: 50,
        ...(isTight && {
          revisionEvents: 1 + this.random.below(8),
          revisionBytes: 50 + this.random.below(300),
          backlogBytes: 1 + this.random.below(4000),
        }),
      },
    })
  }

  chance(percent: number): boolean {
    return this.random.below(100) < percent
  }

  name(): string {
    return String.fromCharCode(97 + this.random.below(6)) + (this.chance(40) ? String(this.random.below(3)) : '')
  }

  check(ok: boolean, what: string): void {
    if (!ok) throw new Error(`SEED=${this.seed}: ${what}`)
  }

  commit(): Change[] {
    const operations: Operation[] = []
    const more = this.chance(5) ? 40 : this.chance(40) ? 5 : 1
    for (let i = 1 + this.random.below(more); i > 0; i--) {
      operations.push({ kind: this.chance(70) ? 'put' : 'delete', key: key(this.name()) })
    }
    return this.source.commit(operations)
  }

  step(): void {
    const dice = this.random.below(100)
    if (dice < 33) {
      const changes = this.commit()
      if (changes.length > 0) this.hub.publish(this.source.revision, changes.length > 4 ? undefined : changes)
    } else if (dice < 55) this.turns.run(1 + this.random.below(60))
    else if (dice < 60 && this.clients.length < 6) this.clients.push(new ModelClient(this))
    else if (dice < 70) this.anyClient()?.create()
    else if (dice < 74) this.anyClient()?.cancel()
    else if (dice < 88) this.anyClient()?.read(1 + this.random.below(6))
    else if (dice < 91) this.anyClient()?.stream.requestProgress()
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
    this.fetches++
    for (let i = 0; i < 8; i++) await Promise.resolve()
  }

  anyClient(): ModelClient | undefined {
    return this.clients[this.random.below(Math.max(1, this.clients.length))]
  }

  /** Lets all clients read everything; afterwards no event may be missing. */
  async settle(): Promise<void> {
    for (let i = 0; i < 10_000; i++) {
      while (this.source.fetches.length > 0) await this.completeFetch()
      if (this.hub.behindCount > 0) this.hub.tick(this.nowMs)
      const more = this.turns.run(1000) || this.hub.behindCount > 0
      let read = 0
      for (const client of [...this.clients]) read += client.read(1000) + client.sink.responses.length
      if (!more && read === 0 && this.source.fetches.length === 0) break
    }
    this.check(this.source.pins.length === 0, 'a pin is left')
    this.check(this.hub.behindCount === 0, 'somebody is still behind')
    for (const client of this.clients) {
      for (const watcher of client.watchers.values()) {
        this.check(
          watcher.compacted || client.missing(watcher, this.source.revision).length === 0,
          'events are missing',
        )
      }
      // A stream whose watchers are all up to date must answer.
      const covered = [...client.watchers.values()].every(
        (w) => !w.compacted && w.startRevision <= this.source.revision,
      )
      client.stream.requestProgress()
      while (this.turns.run(1000));
      this.check(
        client.read(10) === (covered && client.watchers.size > 0 ? 1 : 0),
        'progress after everything was read',
      )
    }
    for (const client of [...this.clients]) client.close()
    while (this.turns.run(1000));
    this.check(this.hub.backlogBytes === 0 && this.hub.watcherCount === 0, 'bytes or watchers are left')
  }
}

/** Checks that nothing is sent to a full stream but the remaining fragments of a response and answers to requests. */
class ModelSink extends TestSink {
  readonly #run: Run

  constructor(run: Run, slow: boolean) {
    super(slow ? MARK_BYTES : undefined)
    this.#run = run
  }

  override send(response: etcdserverpb.WatchResponse): boolean {
    const previous = this.responses.at(-1)
    const goesOn = previous?.fragment === true && previous.watchId === response.watchId
    const control = response.created || (response.canceled && response.compactRevision === 0)
    const isLarge = response instanceof LargeWatchResponse
    const followsLarge = isLarge && this.responses.some((other) => other instanceof LargeWatchResponse)
    if (isLarge) this.#run.large++
    this.#run.check(control || goesOn || followsLarge || !this.full, 'a full stream was sent something that can wait')
    return super.send(response)
  }
}

class ModelClient {
  readonly run: Run
  readonly slow: boolean
  readonly sink: TestSink
  readonly stream: HubStream
  readonly watchers = new Map<bigint, Expected>()
  /** Requests in order, each to be answered by a created response. */
  readonly #asked: Omit<Expected, 'id' | 'next'>[] = []
  #canceling: bigint[] = []
  #isRestored = false

  constructor(run: Run) {
    this.run = run
    this.slow = run.chance(70)
    this.sink = new ModelSink(run, this.slow)
    this.stream = run.hub.openStream(this.sink, run.nowMs)
  }

  create(): void {
    const { run } = this
    const single = run.chance(40)
    const lo = run.name()
    const hi = single ? '' : run.chance(20) ? '\0' : lo + '\xff'
    const { revision, compactRevision } = run.source
    const start = run.random.below(100)
    const startRevision =
      start < 35 ? 0 : start < 80 ? 1 + run.random.below(revision) : revision + 1 + run.random.below(10)
    const flags = {
      prevKv: run.chance(30),
      fragment: run.chance(30),
      filters: [[], [], [], [0], [1]][run.random.below(5)]!,
    }
    const notify = run.chance(30)
    const immune = !run.holdsEnd && (startRevision === 0 || startRevision > revision) && compactRevision >= 0
    this.#asked.push({ lo, hi, ...flags, notify, startRevision, compacted: false, immune, pieces: [] })
    this.stream.create(createRequest({ on: lo, end: hi, startRevision, progressNotify: notify, ...flags }))
  }

  cancel(): void {
    const ids = [...this.watchers.keys()].filter((id) => !this.#canceling.includes(id))
    const id = ids[this.run.random.below(Math.max(1, ids.length))]
    if (id === undefined) return
    this.#canceling.push(id)
    this.stream.cancel(id)
  }

  /** A snapshot makes every watcher read history again, where a compaction may overtake it. */
  onRestored(): void {
    this.#isRestored = true
    for (const watcher of [...this.watchers.values(), ...this.#asked]) watcher.immune = false
  }

  close(): void {
    this.stream.close()
    this.sink.abandon()
    this.run.clients.splice(this.run.clients.indexOf(this), 1)
  }

  read(count: number): number {
    const responses = this.sink.read(count)
    for (const response of responses) this.#receive(response)
    if (this.sink.failure !== undefined) {
      this.run.check(this.run.holdsEnd || this.#isRestored, 'a large response failed')
      this.run.overtaken++
      this.close()
    } else if (!this.sink.full) this.stream.drained()
    return responses.length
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
    const { header, watchId, created, canceled, compactRevision, events } = response
    const revision = header?.revision ?? -1
    if (created) {
      run.check(!canceled && !this.watchers.has(watchId) && events.length === 0, 'a plain created response')
      const asked = this.#asked.shift()!
      const next = asked.startRevision === 0 ? revision + 1 : asked.startRevision
      this.watchers.set(watchId, { ...asked, id: watchId, next })
      return
    }
    if (watchId === -1n) {
      run.check(this.watchers.size > 0, 'progress for nobody')
      for (const watcher of this.watchers.values()) this.#progress(watcher, revision)
      return
    }
    const watcher = this.watchers.get(watchId)
    if (watcher === undefined) throw new Error(`SEED=${run.seed}: response for unknown watcher ${watchId}`)
    if (canceled && compactRevision === 0) {
      run.check(this.#canceling.includes(watchId), 'canceled without being asked')
      this.#canceling = this.#canceling.filter((id) => id !== watchId)
      this.watchers.delete(watchId)
    } else if (canceled) {
      run.check(!watcher.compacted && !watcher.immune, 'compaction hit a watcher in sync')
      run.check(revision === 0 && watcher.next < compactRevision, 'compaction cancelled a watcher it did not overtake')
      watcher.compacted = true
      run.compactions++
    } else if (events.length === 0) {
      run.check(watcher.notify, 'progress was not asked for')
      this.#progress(watcher, revision)
    } else this.#events(watcher, response, revision)
  }

  #progress(watcher: Expected, revision: number): void {
    this.run.check(!watcher.compacted && watcher.startRevision <= revision, 'progress before the start')
    this.run.check(this.missing(watcher, revision).length === 0, 'progress came before events')
    this.run.check(revision >= watcher.next - 1, 'progress goes back')
    watcher.next = revision + 1
    this.run.progress++
  }

  #events(watcher: Expected, response: etcdserverpb.WatchResponse, revision: number): void {
    const { run } = this
    run.check(!watcher.compacted, 'events after the cancel')
    watcher.pieces.push(...response.events)
    if (response.fragment) {
      run.check(watcher.fragment && response.events.length > 0, 'an unwanted fragment')
      run.check(
        response.events.length === 1 || sizeOf(response) < FRAGMENT_BYTES + 20,
        'a fragment above the threshold',
      )
      return
    }
    const events = watcher.pieces.map(readEvent)
    watcher.pieces = []
    const last = events.at(-1)!.revision
    run.check(last <= revision, 'the header is behind the events')
    const wanted = this.missing(watcher, last)
    run.check(events.length === wanted.length, `got ${events.length} events up to ${last}, expected ${wanted.length}`)
    events.forEach((event, i) => {
      this.#compare(watcher, event, wanted[i]!)
    })
    watcher.next = last + 1
    run.events += events.length
    if (last === revision) run.live++
  }

  #compare(watcher: Expected, event: ReadEvent, change: Change): void {
    const { run } = this
    const same = event.kind === change.kind && event.key === change.key && event.revision === change.main
    run.check(same && Buffer.compare(event.kv, change.kv) === 0, 'another event was expected')
    if (event.prevKv !== undefined) {
      const before = run.source.stateAt(change.key, change.main - 1)
      run.check(watcher.prevKv && before !== undefined && Buffer.compare(event.prevKv, before) === 0, 'wrong prev_kv')
    } else if (watcher.prevKv && (watcher.immune || change.main - 1 >= run.source.compactRevision)) {
      const created = run.source.log.some(
        ({ main, sub, key: name, kind }) =>
          main === change.main && name === change.key && kind === 'delete' && sub < change.sub,
      )
      run.check(created || run.source.stateAt(change.key, change.main - 1) === undefined, 'prev_kv is missing')
    }
  }
}

t.test('every watcher receives exactly its events through random operations', async (t) => {
  const totals = { events: 0, progress: 0, compactions: 0, live: 0, large: 0, fetches: 0, overtaken: 0 }
  for (const seed of seedsToRun(SEEDS)) {
    const run = new Run(seed)
    try {
      for (let i = 0; i < STEPS; i++) {
        run.step()
        if (run.source.fetches.length > 0 && run.chance(40)) await run.completeFetch()
      }
      await run.settle()
    } catch (error) {
      t.comment(`replay: SEED=${seed} node ${process.argv[1] ?? ''}`)
      throw error
    }
    for (const name of Object.keys(totals) as (keyof typeof totals)[]) totals[name] += run[name]
  }
  t.comment(`note: ${JSON.stringify(totals)}`)
  if (hasFixedSeeds()) t.ok(totals.events > 100 * SEEDS, 'events were delivered')
  if (hasFixedSeeds()) t.ok(totals.progress > SEEDS && totals.live > SEEDS, 'progress and live events happened')
  if (hasFixedSeeds()) t.ok(totals.compactions > SEEDS / 5, 'compaction overtook watchers')
  if (hasFixedSeeds()) t.ok(totals.large > SEEDS && totals.fetches > SEEDS, 'large responses and fetches happened')
})
