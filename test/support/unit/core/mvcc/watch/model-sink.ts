// One stream of hub-property.test.ts. It checks each response at the moment when the hub sends it, and the memory that
// the stream takes. The client checks the events later, when it reads them.

import { keepLent } from '#src/base/index.ts'
import { THROTTLED_RESPONSE_BYTES } from '#src/core/mvcc/watch/backlog.ts'
import type { WatchHub } from '#src/core/mvcc/watch/hub.ts'
import { LargeWatchResponse } from '#src/core/mvcc/watch/large-response.ts'
import { type HubStream, STALLED_MS, type WatchSink } from '#src/core/mvcc/watch/stream.ts'
import type { Watcher } from '#src/core/mvcc/watch/watcher.ts'
import { etcdserverpb } from '#src/proto/index.ts'
import type { SeededRandom } from '../../../base.ts'
import { check } from '../search/check.ts'
import { sizeOf, TestSink } from '../watch.ts'
import type { ModelMemory } from './model-memory.ts'

/** Conditions for the use of the reserve, as in stream.ts. */
const KEEPS_UP_TICKS = 10
const PASSING_BYTES_MAX = 250 * 1024

export interface SinkRun {
  readonly random: SeededRandom
  readonly hub: WatchHub
  readonly memory: ModelMemory
  readonly nowMs: number
  readonly controlWhileFullMax: number
  /** Chance that a call ends within `send`. */
  readonly breakPercent: number
  /** Users who may not watch now. */
  readonly denied: ReadonlySet<string | undefined>
  count(
    what:
      | 'sent'
      | 'large'
      | 'waited'
      | 'called'
      | 'passed'
      | 'offered'
      | 'stalled'
      | 'overflows'
      | 'broken'
      | 'revoked',
  ): void
}

export class ModelSink extends TestSink {
  readonly stream: HubStream
  /** The users of the stream's watchers, by watch ID. A watcher that a compaction has canceled has none. */
  readonly users = new Map<bigint, string | undefined>()
  readonly #run: SinkRun
  readonly #end: () => void
  readonly #receive: (response: etcdserverpb.WatchResponse) => void
  /** Granted claims of more than `THROTTLED_RESPONSE_BYTES` that no response has used. */
  #grants = 0
  #controlWhileFull = 0
  /** `heldBytes` at each rest of the hub, and the number of responses that were sent before it. */
  readonly #rests: { nowMs: number; heldBytes: number; sent: number }[] = []
  #sent = 0
  /** Ticks that found unread bytes since the last granted claim. */
  #heldTicks = 0
  /** The smallest claim that was refused since the stream was last woken. */
  #refusedBytes = Infinity
  /** The watcher that last used the reserve. */
  #passingWatcher: Watcher | undefined
  /** The free reserve that the last tick offered. */
  #offeredBytes = 0
  /** The most reserve in use at any `#look` since the last response. Only a response starts the throttling. */
  #seenPassingBytes = 0

  /** `end` closes the stream. `receive` takes the answers that leave within `send`, as on an idle connection. */
  constructor(
    run: SinkRun,
    markBytes: number,
    end: () => void,
    receive: (response: etcdserverpb.WatchResponse) => void,
  ) {
    super(markBytes)
    const look = (): number => this.#look()
    const sink: WatchSink = {
      send: (response) => this.send(response),
      trySendLent: (bytes, start, end) => this.#trySendAtOnce(keepLent(bytes, start, end)),
      onOverflow: () => this.onOverflow(),
      onStalled: () => this.onStalled(),
      get bufferedBytes() {
        return look()
      },
    }
    this.stream = run.hub.openStream(sink, run.nowMs)
    this.#run = run
    this.#end = end
    this.#receive = receive
    this.#observeClaims()
    this.#observeTurns()
  }

  #observeClaims(): void {
    const [run, stream] = [this.#run, this.stream]
    const { hub, memory } = run
    const [claim, close] = [stream.claim.bind(stream), stream.close.bind(stream)]
    stream.claim = (watcher, sizeBytes) => {
      const hasMemory = memory.claim(this, sizeBytes, hub.backlogBytes)
      const isGranted = hasMemory || this.#mayPass(sizeBytes)
      check(claim(watcher, sizeBytes) === isGranted, 'a claim of memory got the wrong answer')
      if (!isGranted) {
        this.#refusedBytes = Math.min(this.#refusedBytes, sizeBytes)
        run.count('waited')
        return false
      }
      if (!hasMemory) {
        memory.passing.set(this, sizeBytes)
        this.#passingWatcher = watcher
        run.count('passed')
      }
      if (sizeBytes > THROTTLED_RESPONSE_BYTES) this.#grants++
      this.#heldTicks = 0
      return true
    }
    stream.close = () => {
      memory.passing.delete(this)
      close()
    }
  }

  #observeTurns(): void {
    const [run, stream] = [this.#run, this.stream]
    const [offerReserve, onTurn] = [stream.offerReserve.bind(stream), stream.onTurn.bind(stream)]
    let isOffer = false
    stream.offerReserve = (reserveBytes) => {
      this.#offeredBytes = reserveBytes
      if (this.heldBytes > 0) this.#heldTicks++
      isOffer = true
      const sizeBytes = offerReserve(reserveBytes)
      isOffer = false
      const isLeft = !stream.full && this.#refusedBytes <= reserveBytes && this.#mayPass(this.#refusedBytes)
      check(!isLeft, 'a tick did not wake a stream that may use the reserve')
      return sizeBytes
    }
    stream.onTurn = () => {
      if (isOffer) check(this.#mayPass(this.#refusedBytes), 'a stream was woken for a reserve that it cannot use')
      else run.memory.onCalled(this, run.hub.backlogBytes, stream.syncedCount === stream.watcherCount)
      run.count(isOffer ? 'offered' : 'called')
      isOffer = false
      this.#refusedBytes = Infinity
      onTurn()
    }
  }

  #mayPass(sizeBytes: number): boolean {
    const { passing, reserveBytes } = this.#run.memory
    const fits = sizeBytes <= Math.min(reserveBytes, PASSING_BYTES_MAX)
    return fits && !passing.has(this) && this.#heldTicks < KEEPS_UP_TICKS
  }

  /** Returns `bufferedBytes` to the hub, which learns only here that the client has taken an event. */
  #look(): number {
    const { memory } = this.#run
    const isTaken = memory.passing.has(this) && this.heldBytes === 0 && this.#passingWatcher?.batch === undefined
    if (isTaken) memory.passing.delete(this)
    this.#seenPassingBytes = Math.max(this.#seenPassingBytes, memory.passingBytes)
    return this.bufferedBytes
  }

  /** Size of the unread responses that are in memory, which large ones are not. */
  get heldBytes(): number {
    return this.responses.reduce((sum, one) => sum + (one instanceof LargeWatchResponse ? 0 : sizeOf(one)), 0)
  }

  override send(response: etcdserverpb.WatchResponse): boolean {
    const run = this.#run
    const { watchId, created, canceled, cancelReason, compactRevision } = response
    check(!this.stream.closed, 'a closed stream was sent a response')
    const isAnswer = created || (canceled && compactRevision === 0 && cancelReason === '')
    if (response instanceof LargeWatchResponse || response.events.length > 0) this.#checkEvents(response)
    else if (!created && cancelReason !== '') {
      check(run.denied.has(this.users.get(watchId)), 'a watcher with permission was canceled')
      run.count('revoked')
    } else check(isAnswer || !this.full, 'a full stream was sent something that can wait')
    if (compactRevision > 0) this.users.set(watchId, undefined)
    else if (canceled) this.users.delete(watchId)

    if (!this.full) this.#controlWhileFull = 0
    check(this.#controlWhileFull <= run.controlWhileFullMax, 'a stream outlived its limit of unread answers')
    const hasRoom = super.send(response)
    if (isAnswer && !hasRoom) this.#controlWhileFull++
    this.#sent++
    this.#seenPassingBytes = 0
    run.count('sent')
    if (isAnswer && this.responses.length === 1 && run.random.chance(50)) this.#receive(this.read()[0]!)
    if (run.random.chance(run.breakPercent)) {
      run.count('broken')
      this.#end()
    }
    return hasRoom
  }

  /** Like a connection, takes a lent response only if that cannot make the stream full or throttled. */
  #trySendAtOnce(bytes: Uint8Array): boolean {
    const response = etcdserverpb.WatchResponseCodec.decode(bytes)
    const hasRoom = this.bufferedBytes + sizeOf(response) <= Math.min(this.markBytes, THROTTLED_RESPONSE_BYTES)
    return hasRoom && this.#run.random.chance(70) && this.send(response)
  }

  override onOverflow(): void {
    check(this.#controlWhileFull > this.#run.controlWhileFullMax, 'a stream overflowed below its limit')
    this.#run.count('overflows')
    this.#end()
  }

  onStalled(): void {
    const { nowMs, memory } = this.#run
    const recent = this.#rests.filter((rest) => nowMs - rest.nowMs < STALLED_MS)
    check(this.stream.closed, 'a stalled stream is still open')
    check(this.heldBytes > 0 && memory.waiting.size > 0, 'a stream was ended although nobody waits for its memory')
    check(
      recent.every((rest) => rest.heldBytes === this.heldBytes),
      'a stream was ended before it had stalled for long',
    )
    this.#run.count('stalled')
    this.#end()
  }

  /** Called after a tick, when the hub has no work left. */
  checkAtRest(): void {
    const { nowMs, memory, denied } = this.#run
    const { stream, heldBytes } = this
    const large = this.responses.filter((one) => one instanceof LargeWatchResponse)
    check(stream.largeCount === large.length, 'large responses are miscounted')
    check(stream.unpulledBytes === this.bufferedBytes - heldBytes, 'unpulled bytes are miscounted')
    check(stream.watcherCount === this.users.size, 'the watchers of a stream are miscounted')
    for (const user of this.users.values()) check(!denied.has(user), 'a watcher outlived its permission')
    check(heldBytes > 0 || !memory.passing.has(this), 'an empty stream keeps a part of the reserve')
    check(this.#offeredBytes === memory.reserveBytes, 'the reserve is miscounted')
    check(stream.full || !this.#mayPass(this.#refusedBytes), 'a stream that keeps up waits beside a free reserve')
    const old = this.#rests.findLast((rest) => nowMs - rest.nowMs >= STALLED_MS)
    const isStalled = heldBytes > 0 && old?.heldBytes === heldBytes && old.sent === this.#sent
    check(!isStalled || memory.waiting.size === 0, 'a stalled stream keeps memory that others wait for')
    this.#rests.push({ nowMs, heldBytes, sent: this.#sent })
  }

  #checkEvents(response: etcdserverpb.WatchResponse): void {
    const { memory, denied } = this.#run
    check(!denied.has(this.users.get(response.watchId)), 'events were sent without permission')
    const previous = this.responses.at(-1)
    if (previous?.fragment === true) return check(previous.watchId === response.watchId, 'fragments were interrupted')
    if (response instanceof LargeWatchResponse) {
      this.#run.count('large')
      if (this.responses.some((other) => other instanceof LargeWatchResponse)) return
    } else if (response.events[0]!.length > THROTTLED_RESPONSE_BYTES)
      check(this.#grants-- > 0, 'a large event has no claim')
    check(!this.full, 'a full stream was sent events')
    const bytesMax = Math.max(
      THROTTLED_RESPONSE_BYTES,
      Math.min(memory.backlogBytes, memory.ceilingBytes + this.#seenPassingBytes),
    )
    check(this.heldBytes <= bytesMax, 'a stream that fills the backlog was sent events')
  }
}
