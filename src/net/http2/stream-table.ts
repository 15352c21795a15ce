// The open streams of a connection by their ids.
//
// A Map does not fit: V8 links each table that a Map outgrew to the next one. While a few streams come and go all the
// time, one such table in the old generation keeps all later ones alive, and through them every stream that was open
// when a table was replaced. Measured with 1000 clients that put: two fifths of all objects promoted to the old
// generation.

import type { Http2Stream } from './stream.ts'

/** Initial number of slots: a power of two, and more than most connections have open streams. */
const SLOTS_MIN = 16
/** A table with more slots shrinks once it is empty. */
const SLOTS_KEPT_MAX = 1024

/** A hash table whose chains are linked through the streams themselves; it has at least as many slots as streams. */
export class StreamTable implements Iterable<Http2Stream> {
  /**
   * Random odd multiplier of the hash. The client chooses the stream IDs, and must not be able to make them collide.
   */
  readonly #factor = Math.floor(Math.random() * 2 ** 32) | 1
  #slots = emptySlots(SLOTS_MIN)
  /** 32 minus the number of bits that select a slot. */
  #shift = 32 - Math.log2(SLOTS_MIN)
  #size = 0

  get size(): number {
    return this.#size
  }

  get(id: number): Http2Stream | undefined {
    let stream = this.#slots[this.#slotOf(id)]
    while (stream !== undefined && stream.id !== id) stream = stream.nextInSlot
    return stream
  }

  /** Adds a stream with a new id. */
  add(stream: Http2Stream): void {
    if (this.#size === this.#slots.length) this.#resize(this.#size * 2)
    this.#size++
    this.#link(stream)
  }

  /** Removes a stream; does nothing when it is missing. */
  delete(stream: Http2Stream): void {
    const slot = this.#slotOf(stream.id)
    let before: Http2Stream | undefined
    let at = this.#slots[slot]
    while (at !== undefined && at !== stream) {
      before = at
      at = at.nextInSlot
    }
    if (at === undefined) return
    if (before === undefined) this.#slots[slot] = stream.nextInSlot
    else before.nextInSlot = stream.nextInSlot
    stream.nextInSlot = undefined
    this.#size--
    if (this.#size === 0 && this.#slots.length > SLOTS_KEPT_MAX) this.#resize(SLOTS_MIN)
  }

  /** Removes and returns all streams. */
  clear(): Http2Stream[] {
    const streams = [...this]
    for (const stream of streams) stream.nextInSlot = undefined
    this.#slots = emptySlots(SLOTS_MIN)
    this.#shift = 32 - Math.log2(SLOTS_MIN)
    this.#size = 0
    return streams
  }

  /** Iterates in no particular order. The table must not change meanwhile. */
  *[Symbol.iterator](): Generator<Http2Stream> {
    for (const first of this.#slots) {
      for (let stream = first; stream !== undefined; stream = stream.nextInSlot) yield stream
    }
  }

  /**
   * Multiply-shift hashing (Dietzfelbinger et al., 1997): two ids collide with a probability of at most 2 / number of
   * slots.
   */
  #slotOf(id: number): number {
    return Math.imul(id, this.#factor) >>> this.#shift
  }

  #link(stream: Http2Stream): void {
    const slot = this.#slotOf(stream.id)
    stream.nextInSlot = this.#slots[slot]
    this.#slots[slot] = stream
  }

  #resize(slots: number): void {
    const streams = [...this]
    this.#slots = emptySlots(slots)
    this.#shift = 32 - Math.log2(slots)
    for (const stream of streams) this.#link(stream)
  }
}

const emptySlots = (count: number): (Http2Stream | undefined)[] =>
  new Array<Http2Stream | undefined>(count).fill(undefined)
