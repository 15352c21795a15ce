// A store in memory, a sink that can be slow, and decoders of responses; for tests and benchmarks of this directory.

import { bytesOfKey, type Key, type PooledBytes, NO_LEASE } from '#src/base/index.ts'
import { closeSource, type Status } from '#src/env/index.ts'
import { encodeDeletion, encodeKeyValue, etcdserverpb, keyOfKeyValue, modRevisionOf, mvccpb } from '#src/proto/index.ts'
import type { PinHolder } from '#src/core/mvcc/read/read-pins.ts'
import { LargeWatchResponse } from '#src/core/mvcc/watch/large-response.ts'
import {
  type Change,
  type ChangedKey,
  COLD,
  type HistoryReader,
  type KeyFilter,
  type WatchSource,
} from '#src/core/mvcc/watch/source.ts'
import type { WatchSink } from '#src/core/mvcc/watch/stream.ts'

export const key = (text: string): Key => text as Key
export const bytes = (text: string): Uint8Array => bytesOfKey(key(text))

export interface Operation {
  readonly kind: 'put' | 'delete'
  readonly key: Key
  /** Replaces the value of the transaction for this put. */
  readonly value?: Uint8Array
}
export const put = (name: string): Operation => ({ kind: 'put', key: key(name) })
export const del = (name: string): Operation => ({ kind: 'delete', key: key(name) })

interface Life {
  readonly main: number
  /** Encoded pair; undefined after a delete. */
  readonly kv: Uint8Array | undefined
  readonly create: number
  readonly version: number
}

/** Keeps every change, so that tests can compare; throws when the hub reads what a compaction may have removed. */
export class MemorySource implements WatchSource {
  revision = 1
  compactRevision = 0
  readonly log: Change[] = []
  /** Maximum of changes that a reader returns at once, whatever the requested limit. */
  sliceMax = Number.MAX_SAFE_INTEGER
  /** Number of slices read so far. */
  reads = 0
  /** Number of changes and previous values read so far. */
  visits = 0
  /** Decides for each read whether it needs a fetch. */
  isCold = (): boolean => false
  /** Fetches in flight; calling one completes it. */
  fetches: (() => void)[] = []
  readonly #pins = new Set<{ readonly revision: number; readonly holder: PinHolder }>()
  readonly #lives = new Map<Key, Life[]>()
  #replaced = false

  /**
   * Applies one transaction; deletes of missing keys are left out. Returns no changes, and makes no revision, when
   * nothing changed.
   */
  commit(operations: readonly Operation[], common: Uint8Array = bytes('v')): Change[] {
    const main = this.revision + 1
    const changes: Change[] = []
    for (const { kind, key: name, value = common } of operations) {
      const lives = this.#lives.get(name) ?? []
      const last = lives.at(-1)
      const alive = last?.kv !== undefined
      if (kind === 'delete' && !alive) continue
      const create = alive ? last.create : main
      const version = alive ? last.version + 1 : 1
      const kv =
        kind === 'put' ? encodeKeyValue(name, create, main, version, value, NO_LEASE) : encodeDeletion(name, main)
      lives.push({ main, kv: kind === 'put' ? kv : undefined, create, version })
      this.#lives.set(name, lives)
      changes.push({ key: name, kind, main, sub: changes.length, kv })
    }
    if (changes.length > 0) this.revision = main
    for (const change of changes) this.log.push(change)
    return changes
  }

  /** Returns a new source with the same history, as after a snapshot; this one must not be read any more. */
  replaced(): MemorySource {
    const next = new MemorySource()
    Object.assign(next, { revision: this.revision, compactRevision: this.compactRevision, sliceMax: this.sliceMax })
    Object.assign(next, { isCold: this.isCold, fetches: this.fetches })
    for (const change of this.log) next.log.push(change)
    for (const [name, lives] of this.#lives) next.#lives.set(name, lives)
    this.#replaced = true
    return next
  }

  tryPrevious(change: ChangedKey): Uint8Array | undefined | typeof COLD {
    const kv = this.#previous(change)
    return kv !== undefined && this.isCold() ? COLD : kv
  }

  async fetchPrevious(changes: readonly ChangedKey[]): Promise<(Uint8Array | undefined)[]> {
    const kvs = changes.slice(0, 32).map((change) => this.#previous(change))
    await this.#fetch()
    return kvs
  }

  get pins(): number[] {
    return [...this.#pins].map(({ revision }) => revision)
  }

  pinHistory(revision: number, holder: PinHolder): () => void {
    this.#mustHave(revision)
    const pin = { revision, holder }
    this.#pins.add(pin)
    return () => void this.#pins.delete(pin)
  }

  /** Expires the pins below the compact revision, like a store whose compaction has waited too long. */
  expirePins(): void {
    for (const { revision, holder } of [...this.#pins])
      if (revision < this.compactRevision) holder.onExpired('compaction', this.compactRevision)
  }

  #previous({ key: name, main }: ChangedKey): Uint8Array | undefined {
    this.#mustHave(main - 1)
    this.visits++
    return this.stateAt(name, main - 1)
  }

  #fetch(): Promise<void> {
    return new Promise((resolve) => this.fetches.push(resolve))
  }

  #mustHave(revision: number): void {
    if (this.#replaced) throw new Error('a source was read after it was replaced')
    if (revision < this.compactRevision && revision < Math.min(...this.pins))
      throw new Error(`revision ${revision} is compacted`)
  }

  /** Returns the KeyValue at the end of a revision, and ignores compaction. */
  stateAt(name: Key, revision: number): Uint8Array | undefined {
    const lives = this.#lives.get(name) ?? []
    return lives[firstAfter(lives, revision) - 1]?.kv
  }

  history(from: number, to: number, sub = 0, isWanted?: KeyFilter): HistoryReader {
    this.#mustHave(from)
    if (to > this.revision) throw new Error(`history to ${to}, newest is ${this.revision}`)
    let at = firstAfter(this.log, from - 1) + sub
    let isFetched = false
    const end = firstAfter(this.log, to)
    return {
      next: (limit) => {
        if (at >= end) return undefined
        this.#mustHave(this.log[at]!.main)
        if (!isFetched && this.isCold()) return this.#fetch().then(() => void (isFetched = true))
        isFetched = false
        this.reads++
        const slice = this.log.slice(at, Math.min(end, at + Math.min(limit, this.sliceMax)))
        at += slice.length
        this.visits += slice.length
        return slice.map((change) => (isWanted?.(change.key) === false ? { ...change, kv: bytes('') } : change))
      },
    }
  }
}

/** Returns the position of the first item above `revision`. */
const firstAfter = (items: readonly { readonly main: number }[], revision: number): number => {
  let lo = 0
  let hi = items.length
  while (lo < hi) {
    const middle = (lo + hi) >> 1
    if (items[middle]!.main > revision) hi = middle
    else lo = middle + 1
  }
  return lo
}

/** Collects responses; full above `markBytes` until enough are read. */
export class TestSink implements WatchSink {
  readonly markBytes: number
  responses: etcdserverpb.WatchResponse[] = []
  bufferedBytes = 0
  overflows = 0
  /** Set when the source of a large response has failed. */
  failure: Status | undefined
  /** Number of blocks of large responses that the client takes before it pauses. */
  blocksLeft = Infinity
  /** Called with all that the source of a large response yields. */
  onPulled: ((item: PooledBytes | Promise<void> | undefined) => void) | undefined
  /** Pieces of the first response, if that is a large one. */
  #pieces: Uint8Array[] = []
  #pulledBytes = 0
  #isPulling = false

  constructor(markBytes = Number.MAX_SAFE_INTEGER) {
    this.markBytes = markBytes
  }

  get full(): boolean {
    return this.bufferedBytes > this.markBytes
  }

  send(response: etcdserverpb.WatchResponse): boolean {
    this.responses.push(response)
    this.bufferedBytes += sizeOf(response)
    return !this.full
  }

  onOverflow(): void {
    this.overflows++
  }

  get isPulling(): boolean {
    return this.#isPulling
  }

  /**
   * Takes the oldest responses, up to a large one whose source needs another turn. The caller tells the stream when the
   * sink is no longer full.
   */
  read(count = Number.MAX_SAFE_INTEGER): etcdserverpb.WatchResponse[] {
    const taken: etcdserverpb.WatchResponse[] = []
    for (const first of this.responses) {
      if (taken.length === count) break
      const response = first instanceof LargeWatchResponse ? this.#pull(first) : first
      if (response === undefined) break
      if (response === first) this.bufferedBytes -= sizeOf(response)
      taken.push(response)
    }
    this.responses.splice(0, taken.length)
    return taken
  }

  /** Drops the unread responses, like a transport whose call has ended. */
  abandon(): void {
    for (const response of this.responses.splice(0))
      if (response instanceof LargeWatchResponse) closeSource(response.source)
  }

  #pull({ source }: LargeWatchResponse): etcdserverpb.WatchResponse | undefined {
    // Polls instead of waiting for a promise, so that tests can stay synchronous.
    while (this.#pulledBytes < source.sizeBytes) {
      if (this.blocksLeft-- <= 0) return undefined
      const { done, value } = source.blocks.next()
      if (done === true && (this.failure ??= value) === undefined) throw new Error('a source gave less than its size')
      if (done !== true) this.onPulled?.(value)
      this.#isPulling = !(value instanceof Uint8Array)
      if (!(value instanceof Uint8Array)) return undefined
      this.#pieces.push(value)
      this.#pulledBytes += value.length
      this.bufferedBytes -= value.length
    }
    if (this.#pulledBytes !== source.sizeBytes) throw new Error('a source gave more than its size')
    closeSource(source)
    this.#pulledBytes = 0
    return etcdserverpb.WatchResponseCodec.decode(Buffer.concat(this.#pieces.splice(0)))
  }
}

/** Estimates the encoded size: never too low, and at most 20 bytes too high per response. */
export const sizeOf = (response: etcdserverpb.WatchResponse): number =>
  response instanceof LargeWatchResponse
    ? response.source.sizeBytes
    : response.events.reduce((sum, event) => sum + event.length + 2, 20)

export const headerFor = (revision: number): etcdserverpb.ResponseHeader => {
  const header = new etcdserverpb.ResponseHeader()
  header.revision = revision
  return header
}

export const createRequest = (
  fields: Partial<etcdserverpb.WatchCreateRequest> & { on: string; end?: string },
): etcdserverpb.WatchCreateRequest => {
  const { on, end = '', ...rest } = fields
  return Object.assign(new etcdserverpb.WatchCreateRequest(), { key: bytes(on), rangeEnd: bytes(end) }, rest)
}

export interface ReadEvent {
  readonly kind: 'put' | 'delete'
  readonly key: Key
  readonly revision: number
  readonly kv: Uint8Array
  readonly prevKv: Uint8Array | undefined
}

export const readEvent = (event: Uint8Array): ReadEvent => {
  const { type, kv, prevKv } = mvccpb.EventCodec.decode(event, 0, event.length)
  if (kv === undefined) throw new Error('an event without kv')
  const kind = type === mvccpb.EventType.DELETE ? 'delete' : 'put'
  return { kind, key: keyOfKeyValue(kv), revision: modRevisionOf(kv), kv, prevKv }
}

/** Formats an event: `put a@3`, with `<2` for the revision of its previous state. */
export const eventText = (event: Uint8Array): string => {
  const { kind, key: name, revision, prevKv } = readEvent(event)
  const prev = prevKv === undefined ? '' : `<${modRevisionOf(prevKv)}`
  return `${kind} ${name}@${revision}${prev}`
}
