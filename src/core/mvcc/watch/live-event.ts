// The event of a new revision on its way to the synced watchers. It is encoded in memory that the next event uses again,
// and lent to each sink that can pass it on at once. All other sinks share one copy.
//
//   memory   | room for a head | event | room for a head | event in its other form (with or without prev_kv) |
//
// The head is the part of a response that precedes the event. It has the watch id, so it is written for each watcher.

import { invariant, poison } from '../../../base/index.ts'
import type { StreamCall } from '../../../env/index.ts'
import { DirectWatchCodec, type etcdserverpb, putEventHead, eventHeadBytes } from '../../../proto/index.ts'
import { SharedEvent } from './event.ts'
import type { RetainedHistory } from './retained-history.ts'
import { SharedResponses } from './shared-responses.ts'
import type { Change } from './source.ts'

/** See `StreamCall.trySendLent`. */
export type LentResponseSink = Pick<StreamCall<unknown>, 'trySendLent'>

interface Recipient {
  readonly id: bigint
  readonly place: number
  readonly prevKv: boolean
}

const HEAD_BYTES_MAX = 256
/** A larger event gets memory of its own: connections queue large responses, so that small ones can go first. */
const LENT_BYTES_MAX = 64 * 1024 - HEAD_BYTES_MAX
const NO_EVENTS: Uint8Array[] = []

/** Returns the memory for one `LiveEvent` at a time. */
export const liveEventMemory = (): Uint8Array => Buffer.allocUnsafeSlow(2 * (HEAD_BYTES_MAX + LENT_BYTES_MAX))

export class LiveEvent {
  readonly header: etcdserverpb.ResponseHeader
  /** Its encoded forms are views of `#memory`, unless they are large. They must not leave this class. */
  readonly #event: SharedEvent
  readonly #memory: Uint8Array
  readonly #heads: SharedResponses
  #usedBytes = 0
  #plainList: Uint8Array[] | undefined = undefined
  #withPrevList: Uint8Array[] | undefined = undefined

  /** Uses `memory` until `end`. */
  constructor(change: Change, header: etcdserverpb.ResponseHeader, memory: Uint8Array) {
    this.header = header
    this.#event = new SharedEvent(change, (sizeBytes) => this.#allocate(sizeBytes))
    this.#memory = memory
    this.#heads = new SharedResponses(header)
  }

  /** See `SharedEvent.loadPrevious`. The methods below need it for `prevKv`. */
  loadPrevious(history: RetainedHistory): boolean {
    return this.#event.loadPrevious(history)
  }

  sizeBytes(prevKv: boolean): number {
    return this.#event.bytes(prevKv).length
  }

  /** Lends the encoded response for `watcher` to `sink`. Returns false if it was not sent. */
  lend(sink: LentResponseSink, watcher: Recipient): boolean {
    const event = this.#event.bytes(watcher.prevKv)
    if (sink.trySendLent === undefined || event.length > LENT_BYTES_MAX) return false
    const fields = DirectWatchCodec.encode(this.#heads.get(watcher, NO_EVENTS))
    const headBytes = fields.length + eventHeadBytes(event)
    invariant(headBytes <= HEAD_BYTES_MAX, 'the head of a response fits in front of its event')
    const start = event.byteOffset - headBytes
    this.#memory.set(fields, start)
    putEventHead(this.#memory, start + fields.length, event)
    return sink.trySendLent(this.#memory, start, start + headBytes + event.length)
  }

  /** Returns an array with only this event, which stays valid. Watchers share both, so neither may be modified. */
  list(prevKv: boolean): Uint8Array[] {
    return prevKv ? (this.#withPrevList ??= [this.#keep(true)]) : (this.#plainList ??= [this.#keep(false)])
  }

  end(): void {
    poison?.(this.#memory, 0, this.#usedBytes)
  }

  #keep(prevKv: boolean): Uint8Array {
    const event = this.#event.bytes(prevKv)
    return event.length > LENT_BYTES_MAX ? event : Buffer.from(event)
  }

  #allocate(sizeBytes: number): Uint8Array {
    if (sizeBytes > LENT_BYTES_MAX) return Buffer.allocUnsafe(sizeBytes)
    const start = this.#usedBytes + HEAD_BYTES_MAX
    this.#usedBytes = start + sizeBytes
    return this.#memory.subarray(start, this.#usedBytes)
  }
}
