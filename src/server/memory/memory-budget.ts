// Divides a member's memory limit into shares, and reports their use.
//
// Node.js and its garbage come first. Each holder gets a percentage of the rest, up to the size beyond which it gains
// nothing. The key index takes what the others leave. It also borrows what is idle: the share of snapshots, and half of
// the shares of buffers, which are rarely full at once.
//
// Rejected: one pool that all holders draw from. A burst of one kind would starve the others, and no operator could
// calculate how many keys fit.

import { MEMORY_BYTES_MIN, type ServerConfig } from '../config/index.js'
import type { IndexSize } from '../../core/mvcc/index.js'
import type { ProcessMemory } from '../../env/index.js'
import type { MetricsRegistry } from '../../telemetry/metrics/index.js'

const MIB = 1024 * 1024
/** Node.js, compiled code, V8's young generation, and dead buffers between two collections. */
export const NODE_BYTES = 96 * MIB
/** Part of the buffers' shares that the key index may borrow. */
const LENT_PART = 1 / 2
/** Part of the limit for garbage in V8's old generation. */
const GARBAGE_PART = 1 / 16
/** Part of V8's heap limit for key indexes: the program and garbage need the rest. */
const INDEX_HEAP_PART = 2 / 3

/** For each buffer its percentage of the memory that Node.js leaves, and its largest size in MiB. */
const BUFFERS = {
  row_cache: [6, 96],
  row_slots: [1, 32],
  page_lists: [1, 16],
  leveldb: [1, 16],
  unflushed: [3, 64],
  proposals: [6, 256],
  raft_log: [3, 128],
  peer_queues: [1, 256],
  large_reads: [6, 256],
  watch_backlogs: [2, 256],
  send_queues: [2, 256],
  partial_requests: [3, 256],
} as const

/** Buffers that hold two requests of the largest size under any limit. */
const OF_REQUESTS: readonly Holder[] = ['unflushed', 'proposals', 'partial_requests']

export type Holder = keyof typeof BUFFERS | 'audit' | 'key_index' | 'snapshots' | 'runtime'
export type Shares = Readonly<Record<Holder, number>>
/** Holders without a share: they borrow what the key index leaves (client-memory.ts). */
export type Borrower = 'watchers' | 'connections'

export type BudgetConfig = Pick<ServerConfig, 'memoryLimitBytes' | 'maxRequestBytes'> & {
  readonly audit: { readonly bufferBytes: number } | undefined
}

export class MemoryBudget {
  readonly limitBytes: number
  readonly source: 'flag' | ProcessMemory['source']
  readonly shares: Shares
  /** Limit of the key index: its share, and what it borrows. */
  readonly indexMax: IndexSize
  /** Limit of the member's key index together with that of an arriving snapshot. */
  readonly twoIndexesMax: IndexSize
  /** Growth of V8's heap between two full collections, at most. */
  readonly garbageBytes: number
  readonly process: ProcessMemory
  readonly #meters: (readonly [Holder | Borrower, () => number])[] = []

  constructor(config: BudgetConfig, process: ProcessMemory) {
    this.limitBytes = config.memoryLimitBytes ?? Math.floor(process.availableBytes * process.share)
    this.source = config.memoryLimitBytes === undefined ? process.source : 'flag'
    // A cgroup below the minimum does not stop a start: small stores fit.
    const limitBytes = Math.max(this.limitBytes, MEMORY_BYTES_MIN)
    this.garbageBytes = Math.floor(limitBytes * GARBAGE_PART)
    this.shares = divide(limitBytes, NODE_BYTES + this.garbageBytes, config)
    // Servers that share a process also share its garbage, so the heap is divided only between several of them.
    const heapBytes = Math.floor(process.heapLimitBytes * Math.min(1, 2 * process.share) * INDEX_HEAP_PART)
    this.twoIndexesMax = { bytes: this.shares.key_index + this.shares.snapshots, heapBytes }
    const bufferBytes = sum(Object.keys(BUFFERS).map((holder) => this.shares[holder as Holder]))
    const idleBytes = Math.min(bufferBytes, limitBytes - this.shares.runtime - this.twoIndexesMax.bytes)
    this.indexMax = { bytes: this.twoIndexesMax.bytes + Math.floor(idleBytes * LENT_PART), heapBytes }
    this.process = process
  }

  /**
   * Limit of incomplete requests. They are refused at it, not delayed, and are short-lived: so that a burst of large
   * writes passes, they may borrow from the share of snapshots.
   */
  get partialRequestBytes(): number {
    return this.shares.partial_requests + Math.floor(this.shares.snapshots / 2)
  }

  /** Memory for the tombstones of one request: all that the index and the clients leave. */
  get deletionBytesMax(): number {
    const heldBytes = this.heldBy('key_index') + this.heldBy('watchers') + this.heldBy('connections')
    return Math.max(this.shares.unflushed, this.limitBytes - this.shares.runtime - heldBytes)
  }

  /** Part of the share of snapshots that the key index has not borrowed. */
  get unlentSnapshotBytes(): number {
    const indexBytes = this.heldBy('key_index')
    return Math.max(0, Math.min(this.shares.snapshots, this.twoIndexesMax.bytes - indexBytes))
  }

  /** Counts the result of `heldBytes` for `holder`, in addition to its other meters. */
  meter(holder: Exclude<Holder, 'runtime'> | Borrower, heldBytes: () => number): void {
    this.#meters.push([holder, heldBytes])
  }

  heldBy(holder: Holder | Borrower): number {
    let sizeBytes = 0
    for (const [each, read] of this.#meters) if (each === holder) sizeBytes += read()
    return sizeBytes
  }

  /** Returns the bytes of each holder that has a meter. `runtime` is the rest of the resident memory. */
  held(): ReadonlyMap<Holder | Borrower, number> {
    const held = new Map<Holder | Borrower, number>()
    for (const [holder, read] of this.#meters) held.set(holder, (held.get(holder) ?? 0) + read())
    return held.set('runtime', Math.max(0, this.process.residentBytes() - sum(held.values())))
  }

  addMetrics(metrics: MetricsRegistry): void {
    metrics.gauge('quorate_memory_limit_bytes', 'Memory limit of this member.').set(this.limitBytes)
    const shares = metrics.gauges('quorate_memory_share_bytes', 'Part of the memory limit for a holder.', ['holder'])
    for (const [holder, bytes] of Object.entries(this.shares)) shares(holder).set(bytes)
    const used = metrics.gauges('quorate_memory_used_bytes', 'Memory that a holder uses now.', ['holder'])
    metrics.beforeRender(() => this.held().forEach((bytes, holder) => used(holder).set(bytes)))
  }
}

function divide(limitBytes: number, runtime: number, { maxRequestBytes, audit }: BudgetConfig): Shares {
  const auditBytes = audit?.bufferBytes ?? 0
  // Flags that size a buffer win. The sum may then exceed a small limit.
  const usable = Math.max(limitBytes - runtime - auditBytes, (limitBytes - runtime) / 2)
  const buffers = Object.entries(BUFFERS).map(([holder, [percent, mibMax]]) => {
    const least = OF_REQUESTS.includes(holder as Holder) ? 2 * maxRequestBytes : 0
    return [holder, Math.floor(Math.min(Math.max((usable * percent) / 100, least), mibMax * MIB))] as const
  })
  const half = Math.floor(Math.max(usable - sum(buffers.map(([, bytes]) => bytes)), usable / 2) / 2)
  const sizes = Object.fromEntries(buffers) as Record<keyof typeof BUFFERS, number>
  return { ...sizes, audit: auditBytes, key_index: half, snapshots: half, runtime }
}

const sum = (numbers: Iterable<number>): number => [...numbers].reduce((total, each) => total + each, 0)

/** Formats a size for messages, as `--quorate-memory-limit` accepts it. */
export const mib = (bytes: number): string => `${Math.ceil(bytes / MIB)}MiB`
