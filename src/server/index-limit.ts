// Keeps the key index within its share of the memory: warns, then refuses new keys, and at last everything that makes
// history longer. Like the quota this is decided before the proposal. A member applies whatever others have accepted.

import { type Key, keyOf } from '../base/index.js'
import { Code, type LabelledMetrics, type Logger, type Status } from '../env/index.js'
import type { IndexSize } from '../mvcc/index.js'
import type { etcdserverpb } from '../proto/index.js'
import { mib } from './memory-budget.js'

export const INDEX_CHECK_MS = 200

/** Stages, and the part of the share from which each begins. */
const ROOMY = 0
const WARNING = 1
const NO_KEYS = 2
/** Only history that is not compacted leads here, or keys that other members accepted. */
const NO_PUTS = 3
const STAGE_STARTS = [0, 0.8, 1, 1.5]
/** A stage ends this far below its start, so that it does not flap. */
const HYSTERESIS = 0.98

const LOG_LINES = [
  'the key index has enough memory again',
  'the key index nears its memory limit; new keys will be refused there',
  'the key index has reached its memory limit; new keys are refused',
  'the key index is far beyond its memory limit; all puts and new leases are refused',
]

export interface IndexLimitOptions {
  readonly bytesMax: IndexSize
  readonly size: () => IndexSize
  readonly exists: (key: Key) => boolean
  readonly logger: Logger
  readonly metrics: LabelledMetrics
}

export class IndexLimit {
  readonly #options: IndexLimitOptions
  #stage = ROOMY
  #fullness = 0
  #refusal: Status | undefined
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

  /** Returns the status that refuses a client's request; undefined admits it. */
  readonly refusalOf = (request: etcdserverpb.InternalRaftRequest): Status | undefined => {
    if (this.#refusal === undefined) return undefined
    if (request.leaseGrant === undefined ? !this.#grows(request.put, request.txn) : this.#stage < NO_PUTS)
      return undefined
    this.#refused++
    return this.#refusal
  }

  /** Both branches of a transaction count: which one runs is known only when it is applied. */
  #grows(put: etcdserverpb.PutRequest | undefined, txn: etcdserverpb.TxnRequest | undefined): boolean {
    if (put !== undefined) return this.#stage === NO_PUTS || !this.#options.exists(keyOf(put.key))
    if (txn === undefined) return false
    return [...txn.success, ...txn.failure].some((op) => this.#grows(op.requestPut, op.requestTxn))
  }
}
