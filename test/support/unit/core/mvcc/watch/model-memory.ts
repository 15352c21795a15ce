// The memory of the hub in hub-property.test.ts: a limit that changes, and a model of the streams that wait for memory.

import { SMALL_BYTES, type WatchMemory } from '#src/core/mvcc/watch/backlog.js'
import type { SeededRandom } from '../../../base.js'
import { check } from '../search/check.js'

/** Memory that a large response takes while it reads ahead, as in large-response.ts. */
const READER_BYTES = 2 ** 20

export class ModelMemory implements WatchMemory {
  /** The hub's own limit, beyond which it borrows. */
  readonly backlogBytes: number
  readonly outputFloorBytes: number
  /** The most that `outputBytesMax` returns in this run. */
  readonly ceilingBytes: number
  /** Streams whose claim was refused, oldest first, with its size. */
  readonly waiting = new Map<object, number>()
  /** Streams that were called after a wait. Each may pass the waiting ones once. */
  readonly #called = new Set<object>()
  readonly #random: SeededRandom
  #limitBytes: number
  #hasRoom = true
  /** Claims of the streams that the hub has called since it last read the limit. */
  #calledBytes = 0

  constructor(random: SeededRandom, backlogBytes: number, isShort: boolean) {
    this.#random = random
    this.backlogBytes = backlogBytes
    this.#limitBytes = this.outputFloorBytes = isShort ? random.pick([100, 40_000, 150_000]) : Infinity
    this.ceilingBytes = this.outputFloorBytes + random.pick([0, 100_000, 3 * READER_BYTES])
  }

  /** Limit for the kept events and the readers of large responses. The last reader may exceed its half. */
  get largeBytesMax(): number {
    return this.backlogBytes / 2 + this.ceilingBytes / 2 + READER_BYTES
  }

  outputBytesMax(): number {
    this.#calledBytes = 0
    return this.#limitBytes
  }

  hasRoomFor(): boolean {
    return this.#hasRoom
  }

  isFull(usedBytes: number): boolean {
    return usedBytes >= Math.min(this.backlogBytes, this.#limitBytes)
  }

  /** Other parts of the member take memory, or give it back. */
  change(): void {
    this.#limitBytes = this.#random.pick([this.outputFloorBytes, this.ceilingBytes])
    this.#hasRoom = this.#limitBytes === Infinity || this.#random.chance(90)
  }

  /** Returns the right answer to a claim while the hub holds `usedBytes`. */
  claim(stream: object, sizeBytes: number, usedBytes: number): boolean {
    if (sizeBytes <= SMALL_BYTES || !this.isFull(usedBytes)) return true
    const isGranted = usedBytes < this.#limitBytes && (this.#called.delete(stream) || this.waiting.size === 0)
    if (!isGranted) this.waiting.set(stream, sizeBytes)
    return isGranted
  }

  /** Checks the hub's bytes before and after a client has taken a block of a large response. */
  checkPull(bytesBefore: number, bytesAfter: number): void {
    const readsAhead = bytesAfter - bytesBefore >= READER_BYTES
    check(!readsAhead || bytesBefore < this.#limitBytes / 2, 'a response reads ahead while memory is short')
  }

  onCalled(stream: object, usedBytes: number): void {
    const [oldest] = this.waiting.keys()
    check(stream === oldest, 'a stream was called out of order')
    check(usedBytes + this.#calledBytes < this.#limitBytes, 'a stream was called without free memory')
    this.#calledBytes += this.waiting.get(stream)!
    this.waiting.delete(stream)
    this.#called.add(stream)
  }
}
