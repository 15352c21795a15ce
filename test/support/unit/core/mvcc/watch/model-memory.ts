// The memory of the hub in hub-property.test.ts: a limit that changes, and a model of the streams that wait for memory.

import { THROTTLED_RESPONSE_BYTES, type WatchMemory } from '#src/core/mvcc/watch/backlog.ts'
import type { SeededRandom } from '../../../base.ts'
import { check } from '../search/check.ts'

/** Memory that a large response takes while it reads ahead, as in large-response.ts. */
const READER_BYTES = 2 ** 20

export class ModelMemory implements WatchMemory {
  /** The hub's own limit, beyond which it asks the ledger. */
  readonly backlogBytes: number
  readonly outputFloorBytes: number
  /** The most that `outputBytesMax` returns in this run. */
  readonly ceilingBytes: number
  /** Streams whose claim was refused, oldest first, with its size. */
  readonly waiting = new Map<object, number>()
  /** Streams with an event in the reserve, and its size. */
  readonly passing = new Map<object, number>()
  /** Streams that were called after a wait. Each may pass the waiting ones once. */
  readonly #called = new Set<object>()
  readonly #random: SeededRandom
  #limitBytes: number
  #hasRoom = true
  /** Claims of the streams that the hub has called since it last read the limit. */
  #calledBytes = 0

  /** Picks one of `floors`. Without any, memory has no limit. */
  constructor(random: SeededRandom, backlogBytes: number, floors: number[]) {
    this.#random = random
    this.backlogBytes = backlogBytes
    this.#limitBytes = this.outputFloorBytes = floors.length > 0 ? random.pick(floors) : Infinity
    this.ceilingBytes = this.outputFloorBytes + random.pick([0, 100_000, 3 * READER_BYTES])
  }

  /** Limit for the kept events and the readers of large responses. The last reader may exceed its half. */
  get largeBytesMax(): number {
    return this.backlogBytes / 2 + this.ceilingBytes / 2 + READER_BYTES
  }

  get passingBytes(): number {
    return [...this.passing.values()].reduce((sum, sizeBytes) => sum + sizeBytes, 0)
  }

  /** Unused part of the reserve. */
  get reserveBytes(): number {
    return this.outputFloorBytes - this.passingBytes
  }

  /** The limit of the hub's bytes now. Events in the reserve take nothing from the streams that wait. */
  get usableBytes(): number {
    return this.#limitBytes + this.passingBytes
  }

  outputBytesMax(): number {
    this.#calledBytes = 0
    return this.#limitBytes
  }

  hasRoomFor(): boolean {
    return this.#hasRoom
  }

  isFull(usedBytes: number): boolean {
    return usedBytes >= Math.min(this.backlogBytes, this.usableBytes)
  }

  /** Other parts of the member take memory, or give it back. */
  change(): void {
    this.#limitBytes = this.#random.pick([this.outputFloorBytes, this.ceilingBytes])
    this.#hasRoom = this.#limitBytes === Infinity || this.#random.chance(90)
  }

  /** Reports whether a claim is granted without the reserve while the hub holds `usedBytes`. */
  claim(stream: object, sizeBytes: number, usedBytes: number): boolean {
    if (sizeBytes <= THROTTLED_RESPONSE_BYTES || !this.isFull(usedBytes)) return true
    const isGranted = usedBytes < this.usableBytes && (this.#called.delete(stream) || this.waiting.size === 0)
    if (!isGranted) this.waiting.set(stream, sizeBytes)
    return isGranted
  }

  /** Checks the hub's bytes before and after a client has taken a block of a large response. */
  checkPull(bytesBefore: number, bytesAfter: number): void {
    const readsAhead = bytesAfter - bytesBefore >= READER_BYTES
    check(!readsAhead || bytesBefore < this.usableBytes / 2, 'a response reads ahead while memory is short')
  }

  onCalled(stream: object, usedBytes: number, isSynced: boolean): void {
    const [oldest] = this.waiting.keys()
    check(stream === oldest, 'a stream was called out of order')
    check(usedBytes + this.#calledBytes < this.usableBytes, 'a stream was called without free memory')
    if (!isSynced) this.#calledBytes += this.waiting.get(stream)!
    this.waiting.delete(stream)
    this.#called.add(stream)
  }
}
