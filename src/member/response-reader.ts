// Reads the pairs of one response from a pinned view. A small response gets them at once. A large one only learns their
// size, reserves memory (read-budget.ts), and gets lazy pairs, which are read as fast as its client takes them. So
// does a small one while the memory for whole responses is used up.
//
//   preparing   counts, ranks, waits in the queue; a failure goes to the waiter
//   answered    the waiter has the response; a failure ends the generators of its pairs
//   ended       view and memory are released: all pairs are in the response or closed, or it has failed

import type { ResponseRead } from '../core/apply/index.js'
import { BLOCK_BYTES, bytesOfKey } from '../base/index.js'
import {
  type Blocks,
  type Clock,
  joinParts,
  type Produced,
  sourceOf,
  type Status,
  WAITING_CALL_BYTES,
  Wakeup,
} from '../env/index.js'
import {
  encodingBytes,
  type PairEncoder,
  type PinnedView,
  type RangeRead,
  type RevokeCause,
  type Steps,
  type Store,
  type ViewHolder,
} from '../core/mvcc/index.js'
import { attachPairs, errors, etcdserverpb, type PairSource, pairTagOf } from '../proto/index.js'
import type { ResultWaiter } from './api.js'
import type { LargeRead, ReadBudget } from './read-budget.js'

/**
 * Responses with up to this many bytes of pairs are small. The ranking of a sorted range, which is the order of its
 * keys, needs no reservation up to this size either.
 */
export const SMALL_READ_BYTES = 64 * 1024
/** A Range response with a single pair is small up to this size. In other responses a single pair is always small. */
export const SMALL_PAIR_BYTES = 256 * 1024
/** In a response with several sorted ranges, a ranking is kept until its range is encoded only up to this size. */
const KEPT_RANKING_BYTES = 4 * 1024
/** Estimated memory of one range of a waiting read. */
const RANGE_BYTES = 1024
/** Most single keys that one step looks up, or that are read as one batch. */
const BATCH_KEYS = 128
/** Memory of a batch of lazy gets: its block, its lists, and the block that is being sent. */
const GET_BATCH_BYTES = 2.5 * BLOCK_BYTES

/** Statuses of reads that end before their result. */
export const READ_FAILURES: Record<RevokeCause | 'refused' | 'stalled', Status> = {
  refused: errors.tooManyRequests,
  stalled: errors.responseStalled,
  compaction: errors.responseOutlivedCompaction,
  snapshot: errors.responseOutlivedSnapshot,
  close: errors.stopped,
  canceled: errors.contextCanceled,
}

export interface ReaderParts {
  readonly store: Store
  readonly budget: ReadBudget
  readonly clock: Clock
}

/** Puts KeyValues into the field that `into` has for them. */
export function setPairs(into: ResponseRead['into'], kvs: Uint8Array[]): void {
  if (into instanceof etcdserverpb.RangeResponse) into.kvs = kvs
  else if (into instanceof etcdserverpb.DeleteRangeResponse) into.prevKvs = kvs
  else into.prevKv = kvs[0]
}

export function setCount(into: ResponseRead['into'], { count, more }: { count: number; more: boolean }): void {
  if (!(into instanceof etcdserverpb.RangeResponse)) return
  into.count = count
  into.more = more
}

export class ResponseReader implements ViewHolder, LargeRead {
  readonly view: PinnedView
  isRefusable: boolean
  idleSinceMs: number | undefined = undefined
  readonly #parts: ReaderParts
  readonly #waiter: Pick<ResultWaiter<never>, 'call' | 'onFailed'>
  #stage: 'preparing' | 'answered' | 'ended' = 'preparing'
  #failure: Status | undefined
  /** Memory for rankings, and the total requested from the budget. */
  #rankingBytes = 0
  #reservedBytes = 0
  /** Memory of the pairs that are being read at once. */
  #wholeBytes = 0
  /** Ends the wait in the queue, or for a window. */
  readonly #wakeup = new Wakeup()
  #isWaiting = false
  /**
   * The fields whose pairs are not closed, numbered in their order. Their generators hold nothing else of a read, so
   * that a response whose client has stalled frees all memory when it fails.
   */
  #open: Map<number, PairEncoder> | undefined

  /** Pins the revisions from `oldest` on. Only failures go to `waiter`. */
  constructor(
    parts: ReaderParts,
    oldest: number,
    waiter: Pick<ResultWaiter<never>, 'call' | 'onFailed'>,
    isRefusable: boolean,
  ) {
    this.#parts = parts
    this.#waiter = waiter
    this.isRefusable = isRefusable
    this.view = parts.store.pin(oldest, this)
  }

  get client(): string {
    return this.#waiter.call?.peer ?? ''
  }

  /** Only a preparing read can be canceled. Afterwards the transport closes the pairs that it does not need. */
  get canceled(): boolean {
    return this.#stage === 'preparing' && this.#waiter.call?.canceled === true
  }

  get idleMs(): number | undefined {
    if (this.#stage !== 'answered') return undefined
    return this.idleSinceMs === undefined ? 0 : this.#parts.clock.monotonicMs() - this.idleSinceMs
  }

  /** Runs `steps`, which use `view` and `fillSteps`; then calls `done`, unless they return a refusal. */
  run(steps: Steps<Status | undefined>, done: () => void): void {
    this.view.run(steps, (refusal) => {
      if (refusal !== undefined) return this.#fail(refusal)
      if (this.#open === undefined) this.#end()
      else {
        this.#stage = 'answered'
        this.idleSinceMs = this.#parts.clock.monotonicMs()
      }
      done()
    })
  }

  /** Gives each of `parts` its pairs. A single pair above `pairBytesMax` is lazy too. */
  *fillSteps(parts: readonly ResponseRead[], pairBytesMax = Infinity): Steps<undefined> {
    const reads = parts.map(({ query }) => this.view.range(query))
    for (const [i, read] of reads.entries()) {
      if (i > 0 && (i % BATCH_KEYS === 0 || parts[i - 1]!.query.end !== undefined)) yield
      yield* read.countSteps()
      setCount(parts[i]!.into, read)
      this.#rankingBytes = Math.max(this.#rankingBytes, read.rankingBytes)
    }
    if (this.#rankingBytes > SMALL_READ_BYTES) yield this.#reserve(reads)
    for (const read of reads) {
      if (read.rankingBytes === 0) continue
      yield* read.selectSteps(reads.length === 1 || read.rankingBytes <= KEPT_RANKING_BYTES)
      if (reads.length > 1) yield
    }
    const smallBytes = smallBytesOf(reads, pairBytesMax)
    if (smallBytes !== undefined && this.#parts.budget.fitsWhole(smallBytes)) {
      // Twice the size of the pairs, because the rows that are fetched for them take as much memory.
      this.#wholeBytes = 2 * smallBytes
      this.#parts.budget.wholeBytes += this.#wholeBytes
      for (const { into } of parts) {
        // `shift` drops the reference to the read, so that its ranking can be freed.
        setPairs(into, yield* reads.shift()!.pairSteps())
        if (reads.length > 0) yield
      }
      return
    }
    // A get or a small read holds nothing while it waits, so it is never refused.
    if (smallBytes !== undefined || (reads.length === 1 && reads[0]!.length === 1)) this.isRefusable = false
    if (this.#reservedBytes === 0) yield this.#reserve(reads)
    for (const [i, read] of reads.entries()) if (read.length > 0) this.#attach(parts[i]!.into, read)
  }

  onAdmitted(): void {
    this.#wake()
  }

  onDropped(cause: 'refused' | 'stalled' | 'canceled'): void {
    this.#fail(READ_FAILURES[cause])
  }

  onRevoked(cause: RevokeCause): void {
    this.#fail(READ_FAILURES[cause])
  }

  /** Returns a promise for the steps to yield; after a refusal they do not continue. */
  #reserve(reads: readonly RangeRead[]): Promise<void> | undefined {
    this.#reservedBytes = this.#rankingBytes + reads.reduce((most, read) => Math.max(most, encodingBytes(read)), 0)
    this.#isWaiting = true
    this.#parts.budget.request(this, this.#reservedBytes, WAITING_CALL_BYTES + reads.length * RANGE_BYTES)
    return this.#waited()
  }

  #attach(into: ResponseRead['into'], read: RangeRead): void {
    const { length: count, sizeBytes, lastKey } = read
    this.#open ??= new Map()
    const field = this.#open.size
    this.#open.set(field, this.view.encoder(read, pairTagOf(into)))
    attachPairs(into, this.#source(field, count, sizeBytes, lastKey === undefined ? undefined : bytesOfKey(lastKey)))
  }

  #source(field: number, count: number, sizeBytes: number, lastKey: Uint8Array | undefined): PairSource {
    const { blocks } = sourceOf(sizeBytes, this.#blocks(field, sizeBytes), () => {
      if (this.#open?.delete(field) === true && this.#open.size === 0) this.#end()
    })
    const batches = (bytesMax: number): Produced<PairSource> => this.#batches(field, count, bytesMax)
    return { sizeBytes, blocks, isInMemory: false, count, lastKey, batches }
  }

  *#blocks(field: number, leftBytes: number): Blocks {
    while (leftBytes > 0) {
      while (!this.#prepare(field)) yield this.#wakeup.wait()
      if (this.#failure !== undefined) return this.#failure
      const block = this.#take(field, (encoder) => encoder.take()!)
      leftBytes -= block.length
      yield block
    }
    return undefined
  }

  *#batches(field: number, leftPairs: number, bytesMax: number): Produced<PairSource> {
    while (leftPairs > 0) {
      while (!this.#prepare(field, bytesMax)) yield this.#wakeup.wait()
      if (this.#failure !== undefined) return this.#failure
      const batch = this.#take(field, (encoder) => ({ ...joinParts(encoder.takeAll()), count: encoder.windowPairs }))
      leftPairs -= batch.count
      yield batch
    }
    return undefined
  }

  /**
   * Has the next window encoded if the last one is used up. True when blocks are ready, or the response has failed. The
   * fields of a response are read one after the other.
   *
   * The store runs these steps, not the generator: they hold places in the queue of disk reads, and a client may stop
   * reading any time.
   */
  #prepare(field: number, bytesMax?: number): boolean {
    if (this.#failure !== undefined) return true
    const encoder = this.#open!.get(field)!
    if (!encoder.hasBlocks && !this.#isWaiting) {
      this.#isWaiting = true
      this.idleSinceMs = undefined
      const windowBytes = Math.min(
        this.#windowBytes(encoder.read, bytesMax ?? encoder.wantedBytes),
        bytesMax ?? Infinity,
      )
      this.view.runLong(encoder.fillSteps(windowBytes, this.#getsAfter(field)), () => {
        this.idleSinceMs = this.#parts.clock.monotonicMs()
        this.#wake()
      })
    }
    return !this.#isWaiting
  }

  /**
   * Returns the gets that share the window of `field`, and reserves their memory. They take only what the budget can
   * spare, so that a transaction never waits for more than its largest range needs.
   */
  #getsAfter(field: number): PairEncoder[] {
    const { read, tag } = this.#open!.get(field)!
    const gets: PairEncoder[] = []
    for (let { sizeBytes } = read; read.isGet && gets.length + 1 < BATCH_KEYS;) {
      const next = this.#open!.get(field + gets.length + 1)
      if (next?.tag !== tag || !next.read.isGet || (sizeBytes += next.read.sizeBytes) > BLOCK_BYTES) break
      gets.push(next)
    }
    return gets.length > 0 && this.#parts.budget.resize(this, this.#reservedBytes + GET_BATCH_BYTES) ? gets : []
  }

  #take<T>(field: number, take: (encoder: PairEncoder) => T): T {
    this.idleSinceMs = this.#parts.clock.monotonicMs()
    return take(this.#open!.get(field)!)
  }

  #waited(): Promise<void> | undefined {
    return this.#isWaiting ? this.#wakeup.wait() : undefined
  }

  #wake(): void {
    this.#isWaiting = false
    this.#wakeup.wake()
  }

  /** Returns the largest window up to `wantedBytes` for which the budget has memory to spare, and reserves it. */
  #windowBytes(read: RangeRead, wantedBytes: number): number {
    const { budget } = this.#parts
    // Give back the last window first: others may wait for it.
    budget.resize(this, this.#reservedBytes)
    for (let bytes = wantedBytes; bytes > BLOCK_BYTES; bytes /= 2) {
      if (budget.resize(this, this.#reservedBytes + encodingBytes(read, bytes) - encodingBytes(read))) return bytes
    }
    return BLOCK_BYTES
  }

  #fail(status: Status): void {
    const stage = this.#stage
    if (stage === 'ended') return
    this.#failure = status
    this.#end()
    if (stage === 'preparing') this.#waiter.onFailed(status)
  }

  #end(): void {
    this.#stage = 'ended'
    this.#open = undefined
    this.view.release()
    this.#parts.budget.wholeBytes -= this.#wholeBytes
    this.#wholeBytes = 0
    if (this.#reservedBytes > 0) this.#parts.budget.release(this)
    this.#wake()
  }
}

/** Returns the size of the pairs; undefined if they make a large response. */
function smallBytesOf(reads: readonly RangeRead[], pairBytesMax: number): number | undefined {
  let pairs = 0
  let bytes = 0
  for (const { length, sizeBytes } of reads) {
    pairs += length
    bytes += sizeBytes
  }
  return bytes <= (pairs <= 1 ? pairBytesMax : SMALL_READ_BYTES) ? bytes : undefined
}
