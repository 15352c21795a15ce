// The watchers of the search: a hub with drawn limits, and clients that read at their own pace.

import { equalBytes } from '#src/base/index.ts'
import type { Store } from '#src/core/mvcc/store.ts'
import { WatchHub } from '#src/core/mvcc/watch/hub.ts'
import type { WatchSource } from '#src/core/mvcc/watch/source.ts'
import type { HubStream } from '#src/core/mvcc/watch/stream.ts'
import { type Clock, schedulerOf } from '#src/env/index.ts'
import { encodeDeletion, type etcdserverpb } from '#src/proto/index.ts'
import type { SeededRandom } from '../../../base.ts'
import { type Model, type ModelChange, storedValue } from '../model.ts'
import { createRequest, eventText, headerFor, readEvent, TestSink } from '../watch.ts'
import { check } from './check.ts'
import type { Draws } from './draws.ts'
import { UnevenSource } from './uneven-source.ts'

const CLIENTS_MAX = 3
const WATCHERS_MAX = 3
const FETCH_PERCENTS = [3, 20, 100]

interface Watcher {
  readonly wants: (change: ModelChange) => boolean
  readonly prevKv: boolean
  /** Position in the model after the last event, and a revision that is not above the next one. */
  pos: number
  revision: number
  isCreated: boolean
  isCanceled: boolean
}

interface Client {
  readonly sink: TestSink
  readonly stream: HubStream
  readonly readPercent: number
  /** Blocks of large responses that it takes in one turn. */
  readonly blocksMax: number
  readonly watchers: Map<bigint, Watcher>
}

export class Watchers {
  readonly #hub: WatchHub
  readonly #model: Model
  readonly #random: SeededRandom
  readonly #clients = new Set<Client>()
  /** Fetches of the hub that have not ended, and the chance that they do in a turn. */
  readonly #fetches: (() => void)[] = []
  #fetchPercent: number
  #lastId = 0n
  /** The hub's time is slow, so that no client counts as stalled. */
  #nowMs = 0

  constructor(store: Store, model: Model, clock: Clock, random: SeededRandom) {
    const { pick, chance } = random
    const count = (): number => pick([1, 2, 7, 1000])
    const bytes = (): number => pick([100, 5000, 40_000, 2 ** 20])
    const limits = {
      stepUnits: count(),
      passWatchers: count(),
      passRevisions: 3 * count(),
      batchRevisions: count(),
      revisionEvents: count(),
      batchBytes: bytes(),
      revisionBytes: bytes(),
      backlogBytes: pick([bytes(), 2 ** 28]),
    }
    const memoryBytes = pick([bytes(), Infinity])
    this.#model = model
    this.#random = random
    this.#fetchPercent = pick(FETCH_PERCENTS)
    this.#hub = new WatchHub(this.#sourceOf(store), {
      random,
      header: headerFor,
      scheduler: schedulerOf(clock),
      fragmentBytes: bytes(),
      progressIntervalMs: 100,
      memory: { outputFloorBytes: memoryBytes, outputBytesMax: () => memoryBytes, hasRoomFor: () => true },
      limits: chance(80) ? limits : {},
    })
    store.onCommit({ onTxn: (revision, changes) => this.#hub.publish(revision, changes) })
  }

  get backlogBytes(): number {
    return this.#hub.backlogBytes
  }

  /** Whether each watcher has all its events. */
  get areCurrent(): boolean {
    return [...this.#clients].every(({ watchers }) =>
      [...watchers.values()].every((one) => this.#hasAll(one, Infinity)),
    )
  }

  /** Creates or cancels a watcher, asks for progress, or ends a stream. */
  request(draws: Draws): void {
    const { below, chance, pick } = this.#random
    const client = [...this.#clients][below(CLIENTS_MAX)] ?? this.#connect()
    const { stream, watchers } = client
    if (chance(5)) return this.#disconnect(client)
    if (chance(15)) return stream.requestProgress()
    if (watchers.size >= WATCHERS_MAX) {
      const [id, watcher] = pick([...watchers])
      watcher.isCanceled = true
      return stream.cancel(id)
    }
    const { revision: newest, compactRevision } = this.#model
    const oldest = Math.max(1, compactRevision - 1)
    const startRevision = chance(30) ? 0 : oldest + below(chance(30) ? 3 : newest - oldest + 3)
    const revision = startRevision || newest + 1
    const on = chance(40) ? 'a' : draws.name()
    const end = pick(['', `${on}5`, 'z', 'z'])
    const wants = ({ key, main }: ModelChange): boolean => main >= revision && (key === on || (key > on && key < end))
    const [watchId, prevKv] = [++this.#lastId, chance(60)]
    watchers.set(watchId, { wants, prevKv, pos: 0, revision, isCreated: false, isCanceled: false })
    stream.create(
      createRequest({ on, end, watchId, startRevision, prevKv, fragment: chance(30), progressNotify: chance(30) }),
    )
  }

  /** `isEager`: every client reads all that it has, and no fetch is late. */
  onTurn(isEager: boolean): void {
    const { below, chance } = this.#random
    if (isEager || chance(this.#fetchPercent)) for (const end of this.#fetches.splice(0)) end()
    if (this.#clients.size > 0 && chance(10)) this.#hub.tick((this.#nowMs += 10))
    for (const client of this.#clients) {
      if (!isEager && !chance(client.readPercent)) continue
      const { sink, stream } = client
      sink.blocksLeft = isEager ? Infinity : client.blocksMax
      const wasFull = sink.full
      for (const response of sink.read(isEager ? undefined : 1 + below(4))) this.#receive(client, response)
      if (sink.failure !== undefined) {
        check(this.#model.compactRevision > 0, 'only a compaction breaks a response off')
        this.#disconnect(client)
      } else if (wasFull && !sink.full) stream.drained()
    }
  }

  /** Ends no fetch until `restored`. */
  stall(): void {
    this.#fetchPercent = 0
  }

  restored(store: Store): void {
    this.#fetchPercent = this.#random.pick(FETCH_PERCENTS)
    this.#hub.restored(this.#sourceOf(store))
  }

  close(): void {
    for (const client of this.#clients) this.#disconnect(client)
    this.#hub.close()
  }

  #sourceOf(store: Store): WatchSource {
    if (this.#random.chance(30)) return store
    return new UnevenSource(store, this.#random, () => new Promise((resolve) => this.#fetches.push(resolve)))
  }

  #connect(): Client {
    const { pick } = this.#random
    const sink = new TestSink(pick([0, 500, 50_000, 2 ** 30]))
    const client: Client = {
      sink,
      stream: this.#hub.openStream(sink, this.#nowMs),
      readPercent: pick([2, 30, 100]),
      blocksMax: pick([1, Infinity]),
      watchers: new Map(),
    }
    this.#clients.add(client)
    return client
  }

  #disconnect(client: Client): void {
    client.stream.close()
    client.sink.abandon()
    this.#clients.delete(client)
  }

  #receive({ watchers }: Client, response: etcdserverpb.WatchResponse): void {
    const { watchId, events, compactRevision, header } = response
    const watcher = watchers.get(watchId)
    if (response.canceled) {
      if (watcher?.isCanceled === false)
        check(
          watcher.revision < compactRevision && compactRevision <= this.#model.compactRevision,
          'a watcher is canceled only behind a compaction',
        )
      watchers.delete(watchId)
    } else if (events.length > 0) {
      check(watcher !== undefined, 'events have a watcher')
      for (const event of events) this.#checkEvent(watcher, event)
      check(response.fragment || this.#hasAll(watcher, watcher.revision), 'a response has whole revisions')
    } else if (!response.created) {
      for (const one of watcher === undefined ? watchers.values() : [watcher])
        check(
          !one.isCreated || one.isCanceled || this.#hasAll(one, header!.revision),
          'progress comes after its events',
        )
    } else watcher!.isCreated = true
  }

  #checkEvent(watcher: Watcher, event: Uint8Array): void {
    const { changes, compactRevision } = this.#model
    const { kv, prevKv, key, revision } = readEvent(event)
    let change: ModelChange | undefined
    for (;;) {
      change = changes[watcher.pos++]
      check(change !== undefined, 'an event has a change')
      if (!watcher.wants(change)) continue
      if (equalBytes(kv, change.value === undefined ? encodeDeletion(change.key, change.main) : storedValue(change)))
        break
      check(this.#mayLack(change), `event ${eventText(event)}, not that of ${change.key}@${change.main}`)
    }
    watcher.revision = revision
    const hasPrevious = watcher.prevKv && change.create !== revision
    const before = hasPrevious ? changes.findLast((one) => one.main < revision && one.key === key) : undefined
    const what = `previous value of ${key}@${revision}`
    if (prevKv === undefined) check(before?.value === undefined || revision <= compactRevision, `${what} is missing`)
    else check(before !== undefined && equalBytes(prevKv, storedValue(before)), what)
  }

  #hasAll({ pos, wants }: Watcher, revision: number): boolean {
    return this.#model.changes
      .slice(pos)
      .every((change) => change.main > revision || !wants(change) || this.#mayLack(change))
  }

  /** A compaction removes the puts that were superseded within its own revision. */
  #mayLack({ key, main, sub, value }: ModelChange): boolean {
    const { compactions, changes } = this.#model
    return (
      value !== undefined &&
      compactions.includes(main) &&
      changes.some((one) => one.main === main && one.sub > sub && one.key === key)
    )
  }
}
