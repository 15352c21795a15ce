// Encodes the pairs of a range as a repeated field, one window of the response at a time.

import { BLOCK_BYTES, type BlockPool, type PooledBytes } from '../../../base/index.ts'
import { CHUNK_BYTES } from '../log/chunk.ts'
import { READ_AHEAD_PAIR_BYTES_MAX } from '../log/page-list.ts'
import { fieldBytes } from './pair-batch.ts'
import type { RangeRead } from './range-read.ts'
import type { Steps } from '../slices.ts'

/** Largest window. Windows grow when values come from disk, because values of one row and window share a read. */
const WINDOW_BYTES_MAX = 16 * 1024 * 1024
const WINDOW_GROWTH = 8
/** Blocks below this size are allocated directly instead of taken from the pool. */
const POOLED_BYTES_MIN = BLOCK_BYTES / 4

/**
 * Returns the memory that encoding a read takes with a window of this size: the window, the lists of its batch, and the
 * block that is being sent.
 */
export const encodingBytes = ({ sizeBytes, largestBytes }: RangeRead, windowBytes = BLOCK_BYTES): number =>
  Math.ceil(Math.min(sizeBytes + sizeBytes / 2, Math.max(windowBytes, largestBytes) + windowBytes / 2 + BLOCK_BYTES))

export class PairEncoder {
  /** Size of the next window that would save the most work. */
  wantedBytes = BLOCK_BYTES
  /** Number of pairs in the last window. */
  windowPairs = 0
  readonly read: RangeRead
  readonly tag: number
  readonly #pool: BlockPool
  /** Size of the pairs that are not encoded yet. */
  #leftBytes: number
  /** Encoded blocks of the current window that were not taken yet. All but the last one have `BLOCK_BYTES`. */
  #blocks: PooledBytes[] = []

  /** `read` must have finished `countSteps` and `selectSteps`. */
  constructor(read: RangeRead, tag: number, pool: BlockPool) {
    this.read = read
    this.tag = tag
    this.#pool = pool
    this.#leftBytes = read.sizeBytes
  }

  /** Reports whether a block is left; otherwise `fillSteps` has to encode the next window first. */
  get hasBlocks(): boolean {
    return this.#blocks.length > 0
  }

  /** Returns the rest of the window, owned. */
  takeAll(): PooledBytes[] {
    return this.#blocks.splice(0)
  }

  /** Returns the next block, owned. */
  take(): PooledBytes | undefined {
    return this.#blocks.shift()
  }

  /**
   * Encodes pairs of up to `windowBytes`, at least one. A get also fills the encoders of later `gets`, if all have one
   * tag and fit into one block. They share that block, so their bytes must be sent in order.
   * @throws CorruptStore
   */
  *fillSteps(windowBytes: number, gets: readonly PairEncoder[] = []): Steps<void> {
    const { read, tag } = this
    const reads = gets.map((get) => get.read)
    const getBytes = reads.reduce((sum, get) => sum + get.sizeBytes, 0)
    // Only the walk finds the size of the window, so its blocks are made for this upper bound.
    const roomBytes = Math.min(this.#leftBytes + getBytes, Math.max(windowBytes, fieldBytes(read.largestBytes)))
    // A small response gets no pooled block: thousands may wait to be sent, and only their own sizes are accounted for.
    const isSmall = read.sizeBytes + getBytes <= BLOCK_BYTES / 2
    const allocate = (offset: number): PooledBytes => {
      const sizeBytes = Math.min(BLOCK_BYTES, Math.ceil(roomBytes) - offset)
      return isSmall || sizeBytes < POOLED_BYTES_MIN ? Buffer.allocUnsafe(sizeBytes) : this.#pool.allocate(sizeBytes)
    }
    const shape = { tag, bytesMax: windowBytes, blockBytes: BLOCK_BYTES, allocate }
    const { blocks, length, sizeBytes, stored } = yield* read.windowSteps(shape, true, reads)
    if (gets.length > 0) return PairEncoder.#divide(blocks[0]!, [this, ...gets])
    const last = blocks.length - 1
    blocks[last] = shortened(blocks[last]!, sizeBytes - last * BLOCK_BYTES)
    this.#blocks = blocks
    this.#leftBytes -= sizeBytes
    this.windowPairs = length
    const wastesRows = stored.rowsRead * CHUNK_BYTES > 2 * sizeBytes && sizeBytes < length * READ_AHEAD_PAIR_BYTES_MAX
    if (wastesRows || (stored.valuesRead > 0 && this.read.sharesRows(WINDOW_BYTES_MAX)))
      this.wantedBytes = WINDOW_BYTES_MAX
    else if (stored.hasFetched) this.wantedBytes = Math.min(windowBytes * WINDOW_GROWTH, WINDOW_BYTES_MAX)
    else this.wantedBytes = stored.rowsRead > 0 ? windowBytes : BLOCK_BYTES
  }

  /** Gives each of `gets` its part of `block`. The last part releases it. */
  static #divide(block: PooledBytes, gets: readonly PairEncoder[]): void {
    const { buffer } = block
    let pos = block.byteOffset
    for (const get of gets) {
      get.#blocks = [new Uint8Array(buffer, pos, get.read.sizeBytes)]
      pos += get.read.sizeBytes
    }
    gets.at(-1)!.#blocks[0]!.release = () => block.release?.()
  }
}

/**
 * Takes over `block` and returns its first `sizeBytes`. A short result is copied, so that the block is freed at once.
 */
function shortened(block: PooledBytes, sizeBytes: number): PooledBytes {
  if (sizeBytes === block.length) return block
  const bytes: PooledBytes = block.subarray(0, sizeBytes)
  bytes.release = () => block.release?.()
  if (sizeBytes >= POOLED_BYTES_MIN) return bytes
  const copy = Buffer.from(bytes)
  bytes.release()
  return copy
}
