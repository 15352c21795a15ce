// The hint of a row of the bucket `key`: all that the key index and the plan of a snapshot need of it, without the
// values. A store on disk keeps hints apart from the rows, so that a start reads no value. Numbers are varints.
//
//   a chunk          1, bytes of the row, number of revisions; then for each revision
//                      main less that of the revision before, sub, bytes of the KeyValue * 4 + LEASED + TOMBSTONE,
//                      bytes of the key, key, create revision, version, and with LEASED the lease in 8 bytes
//   a list of dead   2, main and sub of its chunk, the row's value

import {
  EMPTY_BYTES,
  type Key,
  keyFromByteRange,
  type LeaseId,
  NO_LEASE,
  putVarint,
  poison,
} from '../../../base/index.ts'
import type { BackendSlice, RowSource } from '../../../env/index.ts'
import { KeyValueView, MalformedMessage, Reader } from '../../../proto/index.ts'
import { ChunkView, isDead, isDeadRowKey } from './chunk.ts'
import { CorruptStore } from '../corrupt-store.ts'
import { isTombstoneKey, readMainRevision, readSubRevision } from '../revision-key.ts'

const CHUNK = 1
const DEAD = 2
const TOMBSTONE = 1
const LEASED = 2
const LEASE_BYTES = 8
/** Most bytes that a hint's header takes, or one revision without its key. */
const NUMBERS_BYTES = 6 * 8 + LEASE_BYTES

/** Hints are written here and copied out within one call, since their size is not known before. */
const SCRATCH = Buffer.allocUnsafeSlow(64 * 1024)

/**
 * Returns the hint of a row; owned.
 * @throws CorruptStore for a malformed row.
 */
export function hintOf({ key, value }: BackendSlice[number]): Uint8Array {
  if (isDeadRowKey(key)) {
    SCRATCH[0] = DEAD
    const end = putVarint(SCRATCH, putVarint(SCRATCH, 1, readMainRevision(key, 0)), readSubRevision(key, 0))
    return Buffer.concat([SCRATCH.subarray(0, end), value])
  }
  if (isTombstoneKey(key)) throw new CorruptStore('chunk named by a tombstone')
  const view = new ChunkView(value)
  view.check()
  if (view.main(0) !== readMainRevision(key, 0) || view.sub(0) !== readSubRevision(key, 0))
    throw new CorruptStore('chunk under a foreign name')
  try {
    return hintOfChunk(view)
  } catch (error) {
    if (!(error instanceof MalformedMessage)) throw error
    throw new CorruptStore(`malformed revision in chunk ${view.main(0)}.${view.sub(0)}`, { cause: error })
  }
}

function hintOfChunk(view: ChunkView): Uint8Array {
  const { bytes, count } = view
  const kv = new KeyValueView()
  let target = SCRATCH
  target[0] = CHUNK
  let pos = putVarint(target, putVarint(target, 1, bytes.length), count)
  for (let i = 0, before = 0; i < count; i++) {
    const start = view.valueStart(i)
    const end = view.end(i)
    const { keyStart, keyEnd, createRevision, version, lease } = kv.load(bytes, start, end)
    if (createRevision < 0 || version < 0) throw new MalformedMessage()
    const needed = pos + NUMBERS_BYTES + keyEnd - keyStart
    if (needed > target.length) target = Buffer.concat([target], 2 * needed)
    const main = view.main(i)
    const flags = (lease === NO_LEASE ? 0 : LEASED) + (view.tombstone(i) ? TOMBSTONE : 0)
    pos = putVarint(target, pos, main - before)
    pos = putVarint(target, pos, view.sub(i))
    pos = putVarint(target, pos, (end - start) * 4 + flags)
    pos = putVarint(target, pos, keyEnd - keyStart)
    for (let at = keyStart; at < keyEnd; at++) target[pos++] = bytes[at]!
    pos = putVarint(target, pos, createRevision)
    pos = putVarint(target, pos, version)
    if (flags >= LEASED) pos = target.writeBigInt64BE(lease, pos)
    before = main
  }
  const hint = Buffer.from(target.subarray(0, pos))
  poison?.(target, 0, pos)
  return hint
}

/** Yields the hints of all rows in order. If `source` stores no hints, they are computed from its rows. */
export async function* hintsOf(source: RowSource): AsyncGenerator<readonly Uint8Array[]> {
  if (source.hints !== undefined) yield* source.hints()
  else for await (const slice of source.scan('key', EMPTY_BYTES, undefined)) yield slice.map(hintOf)
}

/** Cursor over the revisions of one chunk's hint. The fields of a revision are valid after `next`. */
export class ChunkHint {
  rowBytes = 0
  /** Bits of the removed revisions. */
  dead: Uint8Array | undefined = undefined
  main = 0
  sub = 0
  isTombstone = false
  isDead = false
  /** Size of the KeyValue. */
  valueBytes = 0
  createRevision = 0
  version = 0
  lease: LeaseId = NO_LEASE
  readonly #reader = new Reader(EMPTY_BYTES, 0, 0, 0)
  #count = 0
  #pos = 0
  #keyStart = 0
  #keyEnd = 0

  /** Moves before the first revision of a chunk. `deadList` is the hint of its list of dead revisions. */
  load(hint: Uint8Array, deadList?: Uint8Array): this {
    const r = this.#reader
    r.reset(hint, 1, hint.length, 0)
    this.rowBytes = r.int53(hint.length)
    this.#count = r.int53(hint.length)
    this.#pos = this.main = 0
    this.dead = undefined
    if (deadList === undefined) return this
    const list = new Reader(deadList, 1, deadList.length, 0)
    const first = new Reader(hint, r.pos, hint.length, 0)
    const isSame = (): boolean => list.int53(deadList.length) === first.int53(hint.length)
    // The list must belong to this chunk: compare the main revisions, then the sub revisions.
    if (![isSame(), isSame()].every(Boolean)) throw strayList()
    this.dead = deadList.subarray(list.pos)
    return this
  }

  /** Moves to the next revision; false behind the last. */
  next(): boolean {
    if (this.#pos === this.#count) return false
    const r = this.#reader
    const { bytes } = r
    const end = bytes.length
    this.isDead = isDead(this.dead, this.#pos++)
    this.main += r.int53(end)
    this.sub = r.int53(end)
    const sizeAndFlags = r.int53(end)
    this.valueBytes = Math.floor(sizeAndFlags / 4)
    this.isTombstone = (sizeAndFlags & TOMBSTONE) !== 0
    this.#keyEnd = r.stop(end)
    this.#keyStart = r.pos
    r.pos = this.#keyEnd
    this.createRevision = r.int53(end)
    this.version = r.int53(end)
    this.lease = NO_LEASE
    if ((sizeAndFlags & LEASED) === 0) return true
    this.lease = new DataView(bytes.buffer, bytes.byteOffset, end).getBigInt64(r.pos) as LeaseId
    r.pos += LEASE_BYTES
    return true
  }

  key(): Key {
    return keyFromByteRange(this.#reader.bytes, this.#keyStart, this.#keyEnd)
  }
}

/** Takes hints in the order of their rows, and joins each chunk with the list of its dead revisions. */
export class HintReader {
  readonly #visit: (chunk: ChunkHint) => void
  readonly #chunk = new ChunkHint()
  /** The last chunk, held until the next row: that may list its removed revisions. */
  #pending: Uint8Array | undefined

  /** `visit` is called for each chunk, with a cursor that is valid only during the call. */
  constructor(visit: (chunk: ChunkHint) => void) {
    this.#visit = visit
  }

  /**
   * Adds the next hints, which must not be modified afterwards.
   * @throws CorruptStore
   */
  add(hints: readonly Uint8Array[]): void {
    for (const hint of hints) {
      const isList = hint[0] === DEAD
      if (this.#pending !== undefined) this.#visit(this.#chunk.load(this.#pending, isList ? hint : undefined))
      else if (isList) throw strayList()
      this.#pending = isList ? undefined : hint
    }
  }

  /** Called after the last hint. */
  end(): void {
    if (this.#pending !== undefined) this.#visit(this.#chunk.load(this.#pending))
    this.#pending = undefined
  }

  /** Adds all hints of `source`, and ends. */
  async readAll(source: RowSource): Promise<void> {
    for await (const hints of hintsOf(source)) this.add(hints)
    this.end()
  }
}

const strayList = (): CorruptStore => new CorruptStore('list of gone revisions without its chunk')
