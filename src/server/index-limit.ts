// Keeps the key index within its share of the memory: warns, then refuses new keys, and at last everything that makes
// history longer. Like the quota this is decided before the proposal. A member applies whatever others have accepted.
//
// A deletion makes the index larger until the next compaction. One that would take it beyond the share of snapshots too
// is refused: it would end every member, and again at each replay.

import { type Key, keyOf } from '../base/index.js'
import { Code, type LabelledMetrics, type Logger, type Status } from '../env/index.js'
import { DELETED_KEY_BYTES, type IndexSize, type Steps, rangeEnd } from '../core/mvcc/index.js'
import { type etcdserverpb, operationsOf } from '../proto/index.js'
import { mib } from './memory-budget.js'

export const INDEX_CHECK_MS = 200

/** Stages, and the part of the share from which each begins. */
const ROOMY = 0
const WARNING = 1
const NO_KEYS = 2
/** This stage is reached only by history that is not compacted, or by keys that other members accepted. */
const NO_PUTS = 3
const STAGE_STARTS = [0, 0.8, 1, 1.5]
/** A stage ends this far below its start, so that it does not flap. */
const HYSTERESIS = 0.98

/** Keys that one request may delete however large the index is, so that an operator can always make room. */
const DELETABLE_MIN = 20_000

const LOG_LINES = [
  'the key index has enough memory again',
  'the key index nears its memory limit; new keys will be refused there',
  'the key index has reached its memory limit; new keys are refused',
  'the key index is far beyond its memory limit; all puts and new leases are refused',
]

export interface IndexLimitOptions {
  readonly bytesMax: IndexSize
  readonly size: () => IndexSize
  readonly liveKeys: () => number
  /** Counts the live keys of [key, end), or `key` alone. */
  readonly countSteps: (key: Key, end?: Key) => Steps<number>
  readonly logger: Logger
  readonly metrics: LabelledMetrics
}

export class IndexLimit {
  readonly #options: IndexLimitOptions
  #stage = ROOMY
  #fullness = 0
  #refusal: Status | undefined
  /** Keys that one request may delete; Infinity while all of them would fit. */
  #deletable = Infinity
  #refused = 0

  constructor(options: IndexLimitOptions) {
    this.#options = options
    const { metrics } = options
    const ratio = 'Size of the key index relative to its memory limit; from 1 on new keys are refused.'
    metrics.gaugeFrom('quorate_memory_key_index_ratio', ratio, () => this.#fullness)
  }

  /** Counts refused requests. */
  get refused(): number {
    return this.#refused
  }

  /** Measures the index. Called every `INDEX_CHECK_MS`; the share of snapshots takes what arrives in between. */
  check(): void {
    const { bytesMax, logger } = this.#options
    const { bytes, heapBytes } = this.#options.size()
    const isHeap = heapBytes / bytesMax.heapBytes > bytes / bytesMax.bytes
    const [used, limit] = isHeap ? [heapBytes, bytesMax.heapBytes] : [bytes, bytesMax.bytes]
    this.#fullness = used / limit
    const roomBytes = Math.min(2 * bytesMax.bytes - bytes, 2 * bytesMax.heapBytes - heapBytes)
    const liveKeys = this.#options.liveKeys()
    const deletable = Math.max(DELETABLE_MIN, Math.floor(roomBytes / DELETED_KEY_BYTES))
    this.#deletable = deletable < liveKeys ? deletable : Infinity
    const before = this.#stage
    this.#stage = STAGE_STARTS.findLastIndex((start, i) => this.#fullness >= (i > before ? start : start * HYSTERESIS))
    this.#refusal = undefined
    if (this.#stage === before && before < NO_KEYS) return
    const raise = isHeap ? "V8's heap limit (--max-old-space-size in NODE_OPTIONS)" : '--quorate-memory-limit'
    const remedy = `compact the history, delete keys and compact, or give the member more memory and raise ${raise}`
    if (this.#stage >= NO_KEYS) {
      const what = this.#stage === NO_KEYS ? 'new keys' : 'new keys, revisions or leases'
      const message = `etcdserver: no memory for ${what}: the key index takes ${mib(used)} of ${mib(limit)}; ${remedy}`
      this.#refusal = { code: Code.resourceExhausted, message }
    }
    if (this.#stage === before) return
    const fields = { 'index-size': mib(used), 'index-limit': mib(limit) }
    if (this.#stage === ROOMY) logger.info(LOG_LINES[ROOMY]!, fields)
    else logger[this.#stage === WARNING ? 'warn' : 'error'](LOG_LINES[this.#stage]!, { ...fields, remedy })
  }

  /**
   * Returns the check of a client's request, which ends with its refusal or undefined. Returns undefined if no check is
   * needed.
   */
  readonly admit = (request: etcdserverpb.InternalRaftRequest): Steps<Status | undefined> | undefined =>
    this.#refusal === undefined && this.#deletable === Infinity ? undefined : this.#checkSteps(request);

  *#checkSteps(request: etcdserverpb.InternalRaftRequest): Steps<Status | undefined> {
    const growth = yield* this.#growthSteps(request)
    const refusal = growth ?? (yield* this.#deletionSteps(request))
    if (refusal !== undefined) this.#refused++
    return refusal
  }

  *#growthSteps({ put, txn, leaseGrant }: etcdserverpb.InternalRaftRequest): Steps<Status | undefined> {
    if (this.#refusal === undefined) return undefined
    if (leaseGrant !== undefined) return this.#stage === NO_PUTS ? this.#refusal : undefined
    for (const each of [put, ...operationsOf(txn).map((op) => op.requestPut)]) {
      if (each === undefined) continue
      if (this.#stage === NO_PUTS || (yield* this.#options.countSteps(keyOf(each.key))) === 0) return this.#refusal
      yield
    }
    return undefined
  }

  *#deletionSteps({ deleteRange, txn }: etcdserverpb.InternalRaftRequest): Steps<Status | undefined> {
    if (this.#deletable === Infinity) return undefined
    let keys = 0
    for (const each of [deleteRange, ...operationsOf(txn).map((op) => op.requestDeleteRange)]) {
      if (each === undefined || each.rangeEnd.length === 0) continue
      keys += yield* this.#options.countSteps(keyOf(each.key), rangeEnd(each.rangeEnd))
      yield
      if (keys <= this.#deletable) continue
      const cause = `no memory to delete ${keys} keys at once: deleted keys stay in the key index until a compaction`
      const message = `etcdserver: ${cause}; delete at most ${this.#deletable} keys, compact, and repeat`
      return { code: Code.resourceExhausted, message }
    }
    return undefined
  }
}
