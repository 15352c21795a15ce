// One watch stream of a client: watchers come and go on it, and it asks for progress. Each watcher is a segment of the
// ledger. The stream ends only when every watcher has caught up, so one that falls silent is noticed.
//
// Another kind of watcher keeps losing its stream, and resumes after the revision in the header.

import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import type { WatchEvent, WatchSegment } from '../../stress/chaos/history.ts'
import type { CallOptions, Client } from './client.ts'
import { prefix } from './kv.ts'
import { ALL_KEYS, WATCH, bytes, bytesOf, eventOf } from './ledger.ts'
import type { Machine } from './machine.ts'
import type { World } from './world.ts'

const { FilterType, WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest } = etcdserverpb
const RANGES = [ALL_KEYS, prefix('k/'), prefix('k/many/'), { key: 'k/one/0', end: undefined }]
/** Watch ID of refusals, and of progress notices for the whole stream. */
const NO_WATCH = -1n
const ENDLESS_MS = 3_600_000

export class WatchStream {
  readonly #world: World
  readonly #client: Client
  readonly #to: Machine
  readonly #watchers = new Map<bigint, WatchSegment>()
  /** Watchers whose cancellation was sent. */
  readonly #canceling = new Set<WatchSegment>()
  /** Undefined until the first response. */
  #send: ((request: etcdserverpb.WatchRequest) => void) | undefined
  /** Revision that the watchers must reach before the client leaves. */
  #due = 0
  #isOver = false

  constructor(world: World, client: Client, to: Machine) {
    this.#world = world
    this.#client = client
    this.#to = to
  }

  async run({ patienceMs = 0, ...options }: CallOptions): Promise<void> {
    const { awaited } = this.#world.ledger
    const lack = (): string =>
      `${this.#lagging()?.watcher ?? this.#client.name} at ${this.#to.name} waits for revision ${this.#due}`
    awaited.add(lack)
    const until = this.#use(patienceMs).finally(() => awaited.delete(lack))
    const endless = { ...options, patienceMs: ENDLESS_MS, until }
    await this.#client.stream(this.#to, WATCH.watch, this.#create(), endless, (response, send) => {
      this.#send = send
      return this.#onResponse(response)
    })
    this.#isOver = true
  }

  async #use(durationMs: number): Promise<void> {
    const { random, timeline, ledger } = this.#world
    const { process } = this.#to
    const asksProgress = random.chance(50)
    const askProgress = (): void => {
      if (asksProgress) this.#send?.(messageOf(WatchRequest, { progressRequest: new WatchProgressRequest() }))
    }
    const endMs = timeline.nowMs + durationMs
    do {
      await this.#client.sleep(random.below(Math.min(2000, durationMs) + 1))
      if (this.#send === undefined || this.#isOver) continue
      if (random.chance(50)) askProgress()
      else this.#send(random.chance(65) ? this.#create() : this.#cancel())
    } while (timeline.nowMs < endMs && this.#world.hasFaults && !this.#isOver)
    // An impatient client leaves in the middle of its responses.
    if (this.#send === undefined || durationMs < 3000) return
    this.#due = ledger.revision
    // A host that has lost its power ends no connection.
    while (!this.#isOver && this.#to.process === process && this.#lagging() !== undefined) {
      askProgress()
      await this.#client.sleep(300)
    }
  }

  /** Returns a watcher that has not heard of `#due` or a later one, or of its cancellation. */
  #lagging(): WatchSegment | undefined {
    return [...this.#watchers.values()].find((segment) => {
      const last = segment.messages.at(-1)
      const heard = last?.events.at(-1)?.kv.modRevision ?? last?.revision ?? 0
      return segment.ended === undefined && (heard < this.#due || this.#canceling.has(segment))
    })
  }

  #create(): etcdserverpb.WatchRequest {
    const { random, ledger } = this.#world
    const watchId = BigInt(this.#watchers.size + 1)
    const range = random.pick(RANGES)
    const startRevision = random.chance(30) ? 0 : random.chance(15) ? ledger.revision + 1 : ledger.drawRevision()
    const [noPut, noDelete, previous] = [random.chance(15), random.chance(15), random.chance(50)]
    const segment: WatchSegment = {
      watcher: `${this.#client.name}/${watchId}`,
      member: this.#to.name,
      filter: { ...range, noPut, noDelete, previous },
      startRevision,
      createdRevision: undefined,
      messages: [],
      ended: undefined,
    }
    ledger.segments.push(segment)
    this.#watchers.set(watchId, segment)
    const createRequest = messageOf(WatchCreateRequest, {
      watchId,
      key: bytes(range.key),
      rangeEnd: bytes(range.end ?? ''),
      startRevision,
      filters: [...(noPut ? [FilterType.NOPUT] : []), ...(noDelete ? [FilterType.NODELETE] : [])],
      prevKv: previous,
      progressNotify: true,
      fragment: random.chance(30),
    })
    return messageOf(WatchRequest, { createRequest })
  }

  #cancel(): etcdserverpb.WatchRequest {
    const [watchId, segment] = this.#world.random.pick([...this.#watchers])
    this.#canceling.add(segment)
    return messageOf(WatchRequest, { cancelRequest: messageOf(WatchCancelRequest, { watchId }) })
  }

  /** Returns false to end the stream. */
  #onResponse(response: etcdserverpb.WatchResponse): boolean {
    const world = this.#world
    const { header, watchId, created, canceled, cancelReason, compactRevision, fragment } = response
    if (/auth/.test(cancelReason)) this.#client.forgetToken()
    if (created && canceled) return false
    const { revision } = header!
    const message = { revision, events: response.events.map(eventOf), fragment, atMs: world.timeline.nowMs }
    if (watchId === NO_WATCH) {
      world.count('watch: progress on request')
      for (const { createdRevision, ended, messages } of this.#watchers.values())
        if (createdRevision !== undefined && ended === undefined) messages.push(message)
      return true
    }
    const segment = this.#watchers.get(watchId)!
    if (created) segment.createdRevision = revision
    else if (canceled) {
      const isDue = compactRevision > 0 ? compactRevision <= world.compacted : this.#canceling.has(segment)
      if (!isDue) world.violate('watch reliable', `${segment.watcher} is canceled without a cause: ${cancelReason}`)
      segment.ended = compactRevision > 0 ? 'compacted' : 'canceled'
      world.count(`watch: ${segment.ended}`)
    } else if (segment.ended !== undefined) world.violate('watch content', `${segment.watcher} goes on after its end`)
    else segment.messages.push({ ...message, compacted: world.compacted })
    if (fragment) world.count('watch: fragment')
    return true
  }
}

/**
 * Hangs up after each whole response with events, and resumes at any member after the revision in its header, as npm's
 * etcd3 does. All its streams form one segment, so an event that it skips is a gap there.
 */
export async function resumeAfterHeaders(world: World, client: Client): Promise<void> {
  const { random, ledger, timeline } = world
  const [range, fragment] = [random.pick(RANGES), random.chance(30)]
  const segment: WatchSegment = {
    watcher: client.name,
    member: 'any member',
    filter: { ...range, noPut: false, noDelete: false, previous: false },
    startRevision: ledger.drawRevision(),
    createdRevision: undefined,
    messages: [],
    ended: undefined,
  }
  ledger.segments.push(segment)
  let { startRevision } = segment
  for (let left = 1 + random.below(8); left > 0 && segment.ended === undefined && world.hasFaults; left--) {
    const createRequest = messageOf(WatchCreateRequest, { ...bytesOf(range), startRevision, fragment })
    const request = messageOf(WatchRequest, { createRequest })
    // The fragments of a response that breaks off are dropped.
    const events: WatchEvent[] = []
    await client.stream(random.pick(world.machines), WATCH.watch, request, { patienceMs: 2000 }, (response) => {
      if (/auth/.test(response.cancelReason)) client.forgetToken()
      if (response.compactRevision > 0) segment.ended = 'compacted'
      events.push(...response.events.map(eventOf))
      if (events.length === 0 || response.fragment || response.canceled) return !response.canceled
      const { revision } = response.header!
      segment.messages.push({ revision, events, fragment: false, atMs: timeline.nowMs })
      startRevision = revision + 1
      if (revision < ledger.revision) world.count('watch: resumed behind the store')
      return false
    })
    await client.sleep(random.below(500))
  }
}
