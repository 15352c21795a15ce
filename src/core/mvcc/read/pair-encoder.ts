// Encodes the pairs of a range as a repeated field, one window of the response at a time.

import { BLOCK_BYTES, type BlockPool, type LentBytes, putVarint } from '../../../base/index.js'
import { CHUNK_BYTES } from '../log/chunk.js'
import { SHARING_PAIR_BYTES_MAX } from '../log/page-list.js'
import type { OnPair } from './pair-batch.js'
import type { RangeRead } from './range-read.js'
import type { Steps } from '../slices.js'

/** Values that are not in memory cost a read each in a small window. In a large one they may share rows, and reads. */
const WINDOW_BYTES_MAX = 16 * 1024 * 1024
const WINDOW_GROWTH = 8
/** Smaller blocks have memory of their own. */
const POOLED_BYTES_MIN = BLOCK_BYTES / 4
const HEAD_BYTES_MAX = 6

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
  readonly #read: RangeRead
  readonly #tag: number
  readonly #pool: BlockPool
  readonly #head = new Uint8Array(HEAD_BYTES_MAX)
  /** The rest of the window. All blocks but the last one have `BLOCK_BYTES`. */
  #blocks: LentBytes[] = []

  /** `read` is counted and selected. */
  constructor(read: RangeRead, tag: number, pool: BlockPool) {
    this.#read = read
    this.#tag = tag
    this.#pool = pool
  }

  /** Reports whether a block is left; otherwise `fillSteps` has to encode the next window first. */
  get hasBlocks(): boolean {
    return this.#blocks.length > 0
  }

  /** Returns the rest of the window, owned. */
  takeAll(): LentBytes[] {
    return this.#blocks.splice(0)
  }

  /** Returns the next block, owned. */
  take(): LentBytes | undefined {
    return this.#blocks.shift()
  }

  /**
   * Encodes pairs of up to `windowBytes`, at least one.
   * @throws CorruptStore
   */
  *fillSteps(windowBytes: number): Steps<void> {
    const batch = yield* this.#read.batchSteps(windowBytes)
    const { offsets, sizeBytes } = batch
    const blocks: LentBytes[] = []
    for (let at = 0; at < sizeBytes; at += BLOCK_BYTES) blocks.push(this.#block(Math.min(BLOCK_BYTES, sizeBytes - at)))
    const placeOf = (i: number, pairBytes: number): Buffer | undefined => {
      const start = batch.startOf(i, pairBytes)
      const index = Math.floor(offsets[i]! / BLOCK_BYTES)
      const pos = start - index * BLOCK_BYTES
      if (pos + pairBytes > BLOCK_BYTES) return undefined
      const block = blocks[index]!
      const headPos = offsets[i]! % BLOCK_BYTES
      block[headPos] = this.#tag
      putVarint(block, headPos + 1, pairBytes)
      return block.subarray(pos, pos + pairBytes) as Buffer
    }
    const onPair: OnPair = (i, bytes, start, end) => {
      batch.startOf(i, end - start)
      this.#write(blocks, offsets[i]!, bytes, start, end)
    }
    yield* this.#read.readSteps(batch, true, onPair, placeOf)
    this.#blocks = blocks
    this.windowPairs = batch.length
    const wastesRows = batch.rowsRead * CHUNK_BYTES > 2 * sizeBytes && sizeBytes < batch.length * SHARING_PAIR_BYTES_MAX
    if (wastesRows || (batch.valuesRead > 0 && this.#read.sharesRows(WINDOW_BYTES_MAX)))
      this.wantedBytes = WINDOW_BYTES_MAX
    else if (batch.hasFetched) this.wantedBytes = Math.min(windowBytes * WINDOW_GROWTH, WINDOW_BYTES_MAX)
    else this.wantedBytes = batch.rowsRead > 0 ? windowBytes : BLOCK_BYTES
  }

  #block(sizeBytes: number): LentBytes {
    // A small response may wait among thousands, each counted by its size.
    const isOwn = sizeBytes < POOLED_BYTES_MIN || this.#read.sizeBytes <= BLOCK_BYTES / 2
    return isOwn ? Buffer.allocUnsafe(sizeBytes) : this.#pool.lend(sizeBytes)
  }

  #write(blocks: readonly Uint8Array[], offset: number, bytes: Uint8Array, start: number, end: number): void {
    const block = blocks[Math.floor(offset / BLOCK_BYTES)]!
    const pos = offset % BLOCK_BYTES
    if (pos + HEAD_BYTES_MAX + end - start <= BLOCK_BYTES) {
      block[pos] = this.#tag
      block.set(
        end - start === bytes.length ? bytes : bytes.subarray(start, end),
        putVarint(block, pos + 1, end - start),
      )
      return
    }
    this.#head[0] = this.#tag
    const headBytes = putVarint(this.#head, 1, end - start)
    spread(blocks, offset, this.#head.subarray(0, headBytes))
    spread(blocks, offset + headBytes, bytes.subarray(start, end))
  }
}

/** Copies `bytes` to `offset` of the window, across the ends of blocks. */
function spread(blocks: readonly Uint8Array[], offset: number, bytes: Uint8Array): void {
  for (let done = 0; done < bytes.length;) {
    const pos = (offset + done) % BLOCK_BYTES
    const part = bytes.subarray(done, done + BLOCK_BYTES - pos)
    blocks[Math.floor((offset + done) / BLOCK_BYTES)]!.set(part, pos)
    done += part.length
  }
}
