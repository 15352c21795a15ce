// Map of all keys with a prefix. It is read once, and then changed by a watch from the next revision on. When the watch
// has lost its history to a compaction or a restore, the map is read again, and the differences are reported as
// changes.

import { isUtf8 } from 'node:buffer'
import { TextMap, errorText } from '../../base/index.ts'
import {
  type CallOptions,
  type Data,
  EtcdError,
  type FollowOptions,
  type KeyValue,
  type LiveMap,
  type WatchEvent,
} from '../api.ts'
import { type KeyRange, keyAfter, prefixToKeyRange, utf8Text, withToJson } from '../requests/data.ts'
import { type HistoryPosition, checkNotRestored, historyPositionOf } from '../requests/history.ts'
import type { Channel } from '../channel/channel.ts'
import { OPTIONS_BY_CALL, checkedOptions } from '../requests/options.ts'
import { keyValuesIn, readRange } from '../requests/requests.ts'
import { refusalReporter } from '../channel/reports.ts'
import { isHistoryLost } from '../link/error-kinds.ts'
import { backOff, retryTransient } from '../link/retry.ts'
import { onAbort } from '../link/signals.ts'
import { ClientWatch } from './watch.ts'

const PAGE_SIZE = 1000
const ESCAPED_BYTE = 0xdc00

/** Resolves when the map is complete. */
export const openLiveMap = async (channel: Channel, prefix: Data, options: FollowOptions = {}): Promise<LiveMap> => {
  const { signal, timeoutMs = channel.timeoutMs, onChange } = checkedOptions(options, OPTIONS_BY_CALL.follow)
  const keys = prefixToKeyRange(prefix)
  const first = await channel.within({ signal, timeoutMs }, (over) => read(channel, keys, { signal: over, timeoutMs }))
  return new WatchedMap(channel, keys, nameOf(prefix), first, signal, onChange)
}

interface Listing {
  readonly position: HistoryPosition
  readonly pairs: Map<string, KeyValue>
}

/**
 * Returns the string under which a key is stored in the map. UTF-8 decoding would give many binary keys the same
 * string. So in such keys, bytes from 0x80 on become lone surrogates, which no valid UTF-8 decodes to.
 */
const nameOf = (key: Data): string => {
  if (!(key instanceof Uint8Array)) return key
  if (isUtf8(key)) return utf8Text(key)
  return Array.from(key, (byte) => String.fromCharCode(byte < 0x80 ? byte : ESCAPED_BYTE + byte)).join('')
}

/** Copies the bytes of a pair: views would keep the whole response in memory. */
const owned = (pair: KeyValue): KeyValue =>
  withToJson({ ...pair, keyBytes: new Uint8Array(pair.keyBytes), valueBytes: new Uint8Array(pair.valueBytes) })

/** Reads all pairs as of one revision, however many there are. */
const read = async (channel: Channel, keys: KeyRange, limits: CallOptions): Promise<Listing> => {
  for (let failures = 0; ; failures++) {
    try {
      return await readPages(channel, keys, limits)
    } catch (error) {
      if (!isHistoryLost(error)) throw error
    }
    // A corrupt cluster gives such an error each time.
    if (failures > 0) await backOff(channel, failures - 1, { signal: limits.signal })
  }
}

const readPages = async (channel: Channel, keys: KeyRange, limits: CallOptions): Promise<Listing> => {
  const pairs = new TextMap<string, KeyValue>()
  let position: HistoryPosition | undefined
  for (let { key } = keys; ;) {
    const response = await readRange(
      channel,
      { ...keys, key },
      { ...limits, revision: position?.revision, limit: PAGE_SIZE },
    )
    position ??= historyPositionOf(response)
    checkNotRestored(position, historyPositionOf(response))
    const page = keyValuesIn(response)
    for (const pair of page) pairs.set(nameOf(pair.keyBytes), owned(pair))
    if (!response.more) return { position, pairs }
    key = keyAfter(page.at(-1)!.keyBytes)
  }
}

class WatchedMap implements LiveMap {
  readonly #channel: Channel
  readonly #keys: KeyRange
  readonly #onRetry: (error: unknown) => void
  readonly #unlisten: (() => void) | undefined
  readonly #onChange: ((change: WatchEvent) => void) | undefined
  readonly #over = new AbortController()
  #pairs: Map<string, KeyValue>
  #revision: number
  /** The current watch; undefined while all keys are being read again. */
  #watching: ClientWatch | undefined

  constructor(
    channel: Channel,
    keys: KeyRange,
    name: string,
    { pairs, position }: Listing,
    signal: AbortSignal | undefined,
    onChange: ((change: WatchEvent) => void) | undefined,
  ) {
    this.#channel = channel
    this.#keys = keys
    this.#onChange = onChange
    this.#pairs = pairs
    this.#revision = position.revision
    this.#onRetry = refusalReporter(channel, 'the map of', name)
    const stop = (error: unknown): void => {
      if (this.signal.aborted) return
      this.#end(error)
      if (channel.closed.aborted) return
      // A signal usually aborts on purpose. One with a timeout was probably meant to limit only the start.
      const isMeant = signal?.aborted === true && (error as Error | undefined)?.name !== 'TimeoutError'
      const where = signal?.aborted === true ? ' at its signal' : ''
      const message = `the map of ${name} has stopped${where}: ${errorText(error)}`
      channel.report({ type: 'stopped', level: isMeant ? 'info' : 'warn', name, message, error })
    }
    this.#unlisten = onAbort([signal, channel.closed], stop)
    this.#run(position).catch(stop)
  }

  get revision(): number {
    return this.#revision
  }

  get signal(): AbortSignal {
    return this.#over.signal
  }

  get isStale(): boolean {
    return this.signal.aborted || (this.#watching?.isStale ?? true)
  }

  get size(): number {
    return this.#pairs.size
  }

  get(key: Data): KeyValue | undefined {
    return this.#pairs.get(nameOf(key))
  }

  has(key: Data): boolean {
    return this.#pairs.has(nameOf(key))
  }

  keys(): MapIterator<string> {
    return this.#pairs.keys()
  }

  values(): MapIterator<KeyValue> {
    return this.#pairs.values()
  }

  entries(): MapIterator<[string, KeyValue]> {
    return this.#pairs.entries()
  }

  forEach(callback: (pair: KeyValue, key: string, map: ReadonlyMap<string, KeyValue>) => void): void {
    for (const [key, pair] of this.#pairs) callback(pair, key, this)
  }

  [Symbol.iterator](): MapIterator<[string, KeyValue]> {
    return this.#pairs.entries()
  }

  close(): void {
    this.#end(new EtcdError('CANCELLED', 'the map is closed'))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close()
  }

  #end(reason: unknown): void {
    this.#unlisten?.()
    this.#over.abort(reason)
  }

  /**
   * Alternates between watching and reading.
   * @throws the reason why the map cannot be kept current
   */
  async #run(first: HistoryPosition): Promise<never> {
    const { signal } = this
    for (let after = first; ;) {
      try {
        await this.#watch(after)
      } catch (error) {
        if (!isHistoryLost(error)) throw error
      }
      this.#watching = undefined
      const listing = await retryTransient(this.#channel, { signal, stage: 'patient', onRetry: this.#onRetry }, () =>
        read(this.#channel, this.#keys, { signal }),
      )
      signal.throwIfAborted()
      after = listing.position
      this.#apply(after.revision, differences(this.#pairs, listing))
    }
  }

  /** Applies changes until the watch ends. */
  async #watch(after: HistoryPosition): Promise<void> {
    const watch = new ClientWatch(
      this.#channel,
      this.#keys,
      { signal: this.signal },
      { after, stage: 'patient', onRetry: this.#onRetry },
    )
    this.#watching = watch
    let changes: WatchEvent[] = []
    for await (const change of watch) {
      changes.push(change)
      // The changes of one revision take effect together.
      if (watch.revision < change.modRevision) continue
      this.#apply(watch.revision, changes)
      changes = []
    }
  }

  #apply(revision: number, changes: readonly WatchEvent[]): void {
    this.#revision = revision
    const whole = changes.map((change) => {
      const { type, previous: _, ...pair } = change
      const name = nameOf(change.keyBytes)
      const previous = this.#pairs.get(name)
      if (type === 'delete') this.#pairs.delete(name)
      else this.#pairs.set(name, owned(pair))
      return withToJson({ ...change, previous })
    })
    for (const change of whole) if (!this.signal.aborted) void this.#report(change)
  }

  /** Calls `onChange`. This is async so that its errors become unhandled rejections, and do not stop the map. */
  async #report(change: WatchEvent): Promise<void> {
    this.#onChange?.(change)
  }
}

/** Compares more than the revision, because after a restore the same revision may stand for a different write. */
const isSame = (a: KeyValue | undefined, b: KeyValue): boolean =>
  a?.modRevision === b.modRevision &&
  a.createRevision === b.createRevision &&
  a.version === b.version &&
  a.lease === b.lease &&
  Buffer.compare(a.valueBytes, b.valueBytes) === 0

const differences = (before: ReadonlyMap<string, KeyValue>, { position, pairs }: Listing): WatchEvent[] => {
  const gone = [...before].filter(([name]) => !pairs.has(name))
  const changed = [...pairs].filter(([name, pair]) => !isSame(before.get(name), pair))
  return [
    ...gone.map(([, { key, keyBytes }]): WatchEvent => {
      const nothing = { value: '', valueBytes: new Uint8Array(), createRevision: 0, version: 0, lease: 0n }
      return { type: 'delete', key, keyBytes, ...nothing, modRevision: position.revision, previous: undefined }
    }),
    ...changed
      .sort(([, a], [, b]) => a.modRevision - b.modRevision)
      .map(([, pair]): WatchEvent => ({ type: 'put', ...pair, previous: undefined })),
  ]
}
