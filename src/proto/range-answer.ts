// Range responses whose pairs are already encoded. Small pairs are copied once, from the stored bytes into blocks that
// are sent as they are; large ones are sent from their original memory. A list of 75 MB thus never exists in one piece,
// and sent blocks can be freed.

import { BLOCK_BYTES, type BlockPool, EMPTY_BYTES, invariant } from '../base/index.js'
import * as etcdserverpb from './generated/etcdserverpb.js'
import { keyBytesOf } from './key-value.js'
import type { WireCodec } from './wire.js'

/** Field `kvs` of RangeResponse. */
const PAIR_TAG = 0x12
/** Field `range_response` of RangeStreamResponse. */
const ANSWER_TAG = 0x0a
const FIRST_BLOCK_BYTES = 4 * 1024
const BLOCK_BYTES_MIN = 16 * 1024
/** Maximum size of a pair's tag and length. */
const PAIR_HEAD_BYTES = 6
/** Responses up to this size are sent in one piece. */
const SINGLE_PIECE_BYTES = 16 * 1024

/** Pairs of at least this size are not copied ... */
const SHARED_PAIR_BYTES = 4 * 1024
/** ... if that keeps at most this multiple of their size in memory. */
const SHARED_WASTE_MAX = 2.5

/** The field `kvs`, with tags and lengths, in blocks. Pairs are added in the order of the response. */
export class PairBlocks {
  readonly #expected: number
  readonly #blocks: Uint8Array[] = []
  #block: Uint8Array = EMPTY_BYTES
  /** Bytes of the current block that are not in the list yet: [#start, #pos). */
  #start = 0
  #pos = 0
  #fullBytes = 0
  #count = 0
  readonly #notesLastKey: boolean
  #lastKey: Uint8Array = EMPTY_BYTES
  readonly #pool: BlockPool | undefined

  /**
   * `expected` is the number of pairs, which determines the size of the blocks. `notesLastKey` enables `lastKey`. The
   * largest blocks come from `pool`, and sending them returns them: such a response is sent once, and not read afterwards.
   */
  constructor(expected: number, notesLastKey = false, pool?: BlockPool) {
    this.#pool = pool
    this.#expected = expected
    this.#notesLastKey = notesLastKey
  }

  /** Number of pairs so far. */
  get count(): number {
    return this.#count
  }

  get sizeBytes(): number {
    return this.#fullBytes + this.#pos - this.#start
  }

  /**
   * Adds the KeyValue at `source[start, end)`. True when a part of `source` was kept, which is frozen from now on; never
   * when it `isBorrowed`.
   */
  add(source: Uint8Array, start: number, end: number, isBorrowed = false): boolean {
    const length = end - start
    if (this.#block.length - this.#pos < PAIR_HEAD_BYTES) this.#nextBlock(length)
    this.#count++
    if (this.#notesLastKey && this.#count === this.#expected)
      this.#lastKey = Uint8Array.from(keyBytesOf(source, start, end))
    const block = this.#block
    let pos = this.#pos
    block[pos++] = PAIR_TAG
    let rest = length
    for (; rest > 127; rest >>>= 7) block[pos++] = (rest & 127) | 128
    block[pos++] = rest
    this.#pos = pos
    if (!isBorrowed && length >= SHARED_PAIR_BYTES && source.buffer.byteLength <= length * SHARED_WASTE_MAX) {
      this.#seal()
      this.#blocks.push(source.subarray(start, end))
      this.#fullBytes += length
      return true
    }
    this.#copy(source, start, end)
    return false
  }

  /** Returns the key of the last expected pair. */
  lastKey(): Uint8Array {
    invariant(this.#notesLastKey && this.#count >= this.#expected, 'the last pair was noted')
    return this.#lastKey
  }

  /** Returns all blocks; nothing may be added afterwards. Frozen. */
  take(): readonly Uint8Array[] {
    this.#endBlock()
    return this.#blocks
  }

  /**
   * Splits the pairs, in order, into at least one part. Each has at least `partBytes`, except the last one. Uses up
   * this object.
   */
  *split(partBytes: number): Generator<PairBlocks, void, void> {
    this.#seal()
    let part = new PairBlocks(0)
    /** Missing bytes of the current pair, which may continue in the next block. */
    let missing = 0
    for (let i = 0; i < this.#blocks.length; i++) {
      const block = this.#blocks[i]!
      // Release each block, so that it can be freed once it is sent.
      this.#blocks[i] = EMPTY_BYTES
      let start = 0
      let pos = 0
      while (pos < block.length) {
        if (missing === 0) {
          if (part.sizeBytes + pos - start >= partBytes) {
            part.#keep(block.subarray(start, pos))
            yield part
            part = new PairBlocks(0)
            start = pos
          }
          part.#count++
          // Tag and length are never split between blocks.
          let shift = 1
          pos++
          for (; block[pos]! > 127; shift *= 128) missing += (block[pos++]! & 127) * shift
          missing += block[pos++]! * shift
        }
        const taken = Math.min(missing, block.length - pos)
        pos += taken
        missing -= taken
      }
      part.#keep(block.subarray(start))
    }
    yield part
  }

  #keep(block: Uint8Array): void {
    if (block.length === 0) return
    this.#blocks.push(block)
    this.#fullBytes += block.length
  }

  /** Copies a pair; a part that does not fit continues in the next block. */
  #copy(source: Uint8Array, start: number, end: number): void {
    while (start < end) {
      const room = this.#block.length - this.#pos
      if (room === 0) {
        this.#nextBlock(end - start)
        continue
      }
      const taken = Math.min(room, end - start)
      this.#block.set(
        start === 0 && taken === source.length ? source : source.subarray(start, start + taken),
        this.#pos,
      )
      this.#pos += taken
      start += taken
    }
  }

  /** Allocates the next block, with an estimate of the remaining size based on the average pair. */
  #nextBlock(neededBytes: number): void {
    this.#endBlock()
    const left = this.#expected - this.#count
    const average = this.#count === 0 ? 0 : this.#fullBytes / this.#count
    const guess = neededBytes + PAIR_HEAD_BYTES + Math.ceil(left * average * GUESS_MARGIN)
    const least = this.#count === 0 ? FIRST_BLOCK_BYTES : BLOCK_BYTES_MIN
    const sizeBytes = Math.min(BLOCK_BYTES, Math.max(least, guess))
    const spare = sizeBytes === BLOCK_BYTES ? this.#pool?.take() : undefined
    this.#block = spare ?? new Uint8Array(Buffer.allocUnsafeSlow(sizeBytes).buffer)
    this.#start = 0
    this.#pos = 0
  }

  /** Pieces are sent in order, so the last one of a block releases all of it. */
  #endBlock(): void {
    const hasPiece = this.#pos > this.#start
    this.#seal()
    if (hasPiece && this.#block.length === BLOCK_BYTES) this.#pool?.lend(this.#block, this.#blocks.at(-1)!)
  }

  #seal(): void {
    if (this.#pos === this.#start) return
    this.#blocks.push(this.#block.subarray(this.#start, this.#pos))
    this.#fullBytes += this.#pos - this.#start
    this.#start = this.#pos
  }
}

const GUESS_MARGIN = 1.05

/** A RangeResponse with its pairs in `pairs`; `kvs` is empty. */
export class RangeAnswer extends etcdserverpb.RangeResponse {
  readonly pairs: PairBlocks

  constructor(pairs: PairBlocks) {
    super()
    this.pairs = pairs
  }
}

/** Returns the number of pairs in a response of either form. */
export const pairCount = (response: etcdserverpb.RangeResponse): number =>
  response instanceof RangeAnswer ? response.pairs.count : response.kvs.length

/** Converts a response to the plain form, with its pairs in `kvs`. */
export const plainRangeResponse = (response: etcdserverpb.RangeResponse): etcdserverpb.RangeResponse =>
  response instanceof RangeAnswer ? RangeAnswerCodec.decode(RangeAnswerCodec.encode(response)) : response

/** Encodes responses of both forms; decodes to the plain one. */
export const RangeAnswerCodec: PiecewiseCodec<etcdserverpb.RangeResponse> = {
  decode: etcdserverpb.RangeResponseCodec.decode,
  encode: (message) =>
    message instanceof RangeAnswer ? Buffer.concat(piecesOf(message)) : etcdserverpb.RangeResponseCodec.encode(message),
  encodedSize: (message) =>
    message instanceof RangeAnswer ? sizeOf(piecesOf(message)) : etcdserverpb.RangeResponseCodec.encode(message).length,
  pieces: (message) =>
    message instanceof RangeAnswer && message.pairs.sizeBytes > SINGLE_PIECE_BYTES ? piecesOf(message) : undefined,
}

export const RangeStreamAnswerCodec: PiecewiseCodec<etcdserverpb.RangeStreamResponse> = {
  decode: etcdserverpb.RangeStreamResponseCodec.decode,
  encode: (message) => {
    const pieces = streamPiecesOf(message)
    return pieces === undefined ? etcdserverpb.RangeStreamResponseCodec.encode(message) : Buffer.concat(pieces)
  },
  encodedSize: (message) => sizeOf(streamPiecesOf(message) ?? [etcdserverpb.RangeStreamResponseCodec.encode(message)]),
  pieces: streamPiecesOf,
}

/** A codec that can encode a large message in pieces. */
export interface PiecewiseCodec<T> extends WireCodec<T> {
  /** Returns the output of `encode` in pieces; undefined when one piece is better. Owned list of frozen pieces. */
  pieces(message: T): Uint8Array[] | undefined
  encodedSize(message: T): number
}

/** header = 1, kvs = 2, more = 3, count = 4. */
function piecesOf(answer: RangeAnswer): Uint8Array[] {
  const head = new etcdserverpb.RangeResponse()
  head.header = answer.header
  const tail = new etcdserverpb.RangeResponse()
  tail.more = answer.more
  tail.count = answer.count
  const { encode } = etcdserverpb.RangeResponseCodec
  return [encode(head), ...answer.pairs.take(), encode(tail)]
}

function streamPiecesOf({ rangeResponse }: etcdserverpb.RangeStreamResponse): Uint8Array[] | undefined {
  if (!(rangeResponse instanceof RangeAnswer)) return undefined
  const pieces = piecesOf(rangeResponse)
  const head = [ANSWER_TAG]
  let rest = sizeOf(pieces)
  for (; rest > 127; rest = Math.floor(rest / 128)) head.push((rest % 128) | 128)
  head.push(rest)
  return [Uint8Array.from(head), ...pieces]
}

function sizeOf(pieces: readonly Uint8Array[]): number {
  let size = 0
  for (const { length } of pieces) size += length
  return size
}
