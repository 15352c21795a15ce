// Sends responses that end in a very long list, such as all leases, without blocking the event loop. Concatenated
// protobuf encodings decode as one message, so the list can be encoded in slices: once to compute the total size, and
// again as the client reads.

import {
  type Clock,
  type Codec,
  type MessageSource,
  type UnaryCall,
  schedulerOf,
  createMessageSource,
} from '../../env/index.ts'

/** A slice has at most this many items, and ends at about this size. */
const SLICE_ITEMS = 2048
const SLICE_BYTES = 128 * 1024

export interface ListField<Response, Item> {
  readonly codec: Codec<Response>
  /** Returns a response with default values. */
  create(): Response
  set(response: Response, items: readonly Item[]): void
  /** Approximate size of an item. */
  bytesOf(item: Item): number
}

export class LongListResponder<Response extends object, Item> {
  /** Response codec that the gRPC method must use. It finds the lazy encoding that `respond` has prepared. */
  readonly codec: Codec<Response>
  readonly #field: ListField<Response, Item>
  readonly #clock: Clock
  readonly #sources = new WeakMap<Response, MessageSource>()

  constructor(field: ListField<Response, Item>, clock: Clock) {
    this.#field = field
    this.#clock = clock
    this.codec = { ...field.codec, source: (response) => this.#sources.get(response) }
  }

  /** Sends `response` with `items` as its list. A list that fits into one slice is sent synchronously. */
  respond(call: UnaryCall<Response>, response: Response, items: readonly Item[]): void {
    if (this.#sliceEnd(items, 0) < items.length) return void this.#respondLater(call, response, items)
    this.#field.set(response, items)
    call.respond(response)
  }

  async #respondLater(call: UnaryCall<Response>, response: Response, items: readonly Item[]): Promise<void> {
    let sizeBytes = 0
    for (const piece of this.#pieces(response, items)) {
      sizeBytes += piece?.length ?? 0
      await schedulerOf(this.#clock).pause('large')
      if (call.canceled) break
    }
    this.#sources.set(response, createMessageSource(sizeBytes, this.#pieces(response, items)))
    call.respond(response)
  }

  *#pieces(response: Response, items: readonly Item[]): Generator<Uint8Array | undefined, undefined, undefined> {
    const field = this.#field
    yield field.codec.encode(response)
    for (let from = 0, to; from < items.length; from = to) {
      to = this.#sliceEnd(items, from)
      const part = field.create()
      field.set(part, items.slice(from, to))
      yield field.codec.encode(part)
      // Pause after a full slice: encoding many items takes time even if they have few bytes.
      if (to - from === SLICE_ITEMS) yield
    }
  }

  #sliceEnd(items: readonly Item[], from: number): number {
    const limit = Math.min(items.length, from + SLICE_ITEMS)
    let to = from
    for (let bytes = 0; to < limit && bytes < SLICE_BYTES; to++) bytes += this.#field.bytesOf(items[to]!)
    return to
  }
}
