// Software transaction: collects reads and writes of a function, and writes all in one transaction, under the condition
// that nothing it has read has changed. After a conflict the function runs again.
//
// All reads use the revision of the first one. A prefix read is validated in two parts: no key in the range is newer
// than that revision, and each key that was found still exists.
//
// A commit takes effect at most once. If its outcome is unknown, it is resent only if it writes an existing key that
// the function has read. That key never gets its old revision back, so only one of the two commits can succeed. A key
// that was missing gives no such guarantee, since another client may delete it again.

import { TextMap, untilAborted } from '../../base/index.ts'
import { etcdserverpb } from '../../proto/index.ts'
import type {
  Atomic,
  CallOptions,
  Data,
  EtcdClient,
  KeyValue,
  KeyValues,
  Operation,
  PutOptions,
  WriteOptions,
} from '../api.ts'
import { EtcdError } from '../api.ts'
import { checkAfterValue } from '../requests/arguments.ts'
import {
  type KeyRange,
  bytesOf,
  parseJsonValue,
  stringifyJsonValue,
  keyAfter,
  prefixToKeyRange,
  utf8Text,
  withToJson,
} from '../requests/data.ts'
import type { Channel } from '../channel/channel.ts'
import { OPTIONS_BY_CALL, checkedOptions } from '../requests/options.ts'
import { guardToCompares, guardsToCompares, conditionFailedError, toRequestOp } from '../requests/requests.ts'
import { isTransient, wasNotExecuted } from '../link/error-kinds.ts'
import { backOff, hasCode } from '../link/retry.ts'
import { guardedTxn } from '../requests/guarded-txn.ts'

const PAUSE_MS_MAX = 64

type AtomicWrite = Extract<Operation, { readonly put: Data } | { readonly delete: Data }>

/** Text with one character for each byte, so that keys compare as on the server. */
const nameOf = (key: Uint8Array): string => Buffer.from(key).toString('latin1')

export class Transactions {
  readonly #client: EtcdClient
  readonly #channel: Channel
  /**
   * For each queue of retrying transactions, the promise of its last one. Keyed by the smallest key that they write.
   */
  readonly #queues = new TextMap<string, Promise<void>>()

  constructor(client: EtcdClient, channel: Channel) {
    this.#client = client
    this.#channel = channel
  }

  async run<T>(change: (store: Atomic) => Promise<T> | T, options: WriteOptions = {}): Promise<T> {
    if (typeof change !== 'function') throw new TypeError('atomically takes a function')
    const {
      signal,
      timeoutMs = this.#channel.timeoutMs,
      if: conditions,
    } = checkedOptions(options, OPTIONS_BY_CALL.atomically)
    const guards = guardsToCompares(conditions)
    return this.#channel.within({ signal, timeoutMs }, async (over) => {
      const first = await this.#attempt(change, guards, over, timeoutMs, signal)
      if (first.isDone) return first.result
      return this.#inQueue(first.queue, over, async () => {
        for (let attempt = 0; ; attempt++) {
          const next = await this.#attempt(change, guards, over, timeoutMs, signal)
          if (next.isDone) return next.result
          // Another conflict, so another client is competing for the keys. Back off.
          await this.#channel.pause(Math.min(PAUSE_MS_MAX, 2 ** Math.min(attempt, 10)), over)
        }
      })
    })
  }

  async #attempt<T>(
    change: (store: Atomic) => Promise<T> | T,
    guards: etcdserverpb.Compare[],
    over: AbortSignal | undefined,
    timeoutMs: number,
    given: AbortSignal | undefined,
  ): Promise<{ readonly isDone: true; readonly result: T } | { readonly isDone: false; readonly queue: string }> {
    over?.throwIfAborted()
    const run = new AtomicRun(this.#client, this.#channel, { signal: over, timeoutMs })
    let result: T
    try {
      result = await change(run)
    } catch (error) {
      over?.throwIfAborted()
      // The revision was compacted between two reads.
      if (hasCode(error, 'OUT_OF_RANGE')) return { isDone: false, queue: run.firstKey }
      throw error
    } finally {
      run.isOver = true
    }
    return (await run.commit(guards, given)) ? { isDone: true, result } : { isDone: false, queue: run.firstKey }
  }

  /** Runs this client's retries on the same key one at a time. Run concurrently, they would keep conflicting. */
  async #inQueue<T>(queue: string, signal: AbortSignal | undefined, run: () => Promise<T>): Promise<T> {
    const before = this.#queues.get(queue)
    let leave = (): void => undefined
    const own = new Promise<void>((resolve) => (leave = resolve))
    const end = before === undefined ? own : before.then(() => own)
    this.#queues.set(queue, end)
    try {
      if (before !== undefined) await untilAborted(signal, before)
      return await run()
    } finally {
      leave()
      if (this.#queues.get(queue) === end) this.#queues.delete(queue)
    }
  }
}

class AtomicRun implements Atomic {
  readonly #client: EtcdClient
  readonly #channel: Channel
  readonly #limits: CallOptions
  /** Revision at which all reads are made. The first read determines it. */
  #revision: Promise<number> | undefined
  readonly #pairs = new TextMap<string, KeyValue | undefined>()
  readonly #ranges: KeyRange[] = []
  readonly #writes = new TextMap<string, AtomicWrite>()
  isOver = false

  constructor(client: EtcdClient, channel: Channel, limits: CallOptions) {
    this.#client = client
    this.#channel = channel
    this.#limits = limits
  }

  get firstKey(): string {
    return [...this.#writes.keys()].sort()[0] ?? ''
  }

  async get(key: Data): Promise<KeyValue | undefined> {
    this.#checkUse()
    const bytes = bytesOf(key)
    const name = nameOf(bytes)
    const written = this.#writes.get(name)
    if (written !== undefined) return pairAfter(written, this.#pairs.get(name))
    if (!this.#pairs.has(name)) {
      const [found] = await this.#read({ from: bytes, to: keyAfter(bytes) })
      this.#pairs.set(name, found)
    }
    return this.#pairs.get(name)
  }

  async getPrefix(prefix: Data): Promise<readonly KeyValue[]> {
    this.#checkUse()
    const found = await this.#read(bytesOf(prefix))
    this.#ranges.push(prefixToKeyRange(prefix))
    const pairs = new TextMap(found.map((pair) => [nameOf(pair.keyBytes), pair]))
    for (const [name, pair] of pairs) this.#pairs.set(name, pair)
    const start = nameOf(bytesOf(prefix))
    for (const [name, write] of this.#writes) {
      if (!name.startsWith(start)) continue
      const pair = pairAfter(write, pairs.get(name))
      if (pair === undefined) pairs.delete(name)
      else pairs.set(name, pair)
    }
    return [...pairs].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, pair]) => pair)
  }

  async getJson<T = unknown>(key: Data): Promise<T | undefined> {
    const found = await this.get(key)
    return found && (parseJsonValue(found) as T)
  }

  put(key: Data, value: Data, options: Pick<PutOptions, 'lease' | 'keepLease'> = {}): void {
    this.#checkUse()
    checkAfterValue(options)
    const write = { put: bytesOf(key), value: bytesOf(value), ...checkedOptions(options, OPTIONS_BY_CALL.atomicPut) }
    this.#writes.set(nameOf(write.put), write)
  }

  putJson(key: Data, value: unknown, options?: Pick<PutOptions, 'lease' | 'keepLease'>): void {
    this.put(key, stringifyJsonValue(value), options)
  }

  delete(key: Data, options?: object): void {
    this.#checkUse()
    checkedOptions(options, OPTIONS_BY_CALL.plainWrite)
    const bytes = bytesOf(key)
    this.#writes.set(nameOf(bytes), { delete: bytes })
  }

  /**
   * Writes the changes; returns false after a conflict. A read-only run has no conflicts, since it read one revision.
   * @throws EtcdError that tells whether the outcome is unknown, or the reason of the caller's signal `given`
   */
  async commit(guards: etcdserverpb.Compare[], given: AbortSignal | undefined): Promise<boolean> {
    if (this.#writes.size === 0) {
      await this.#checkGuards(guards)
      return true
    }
    const revision = await this.#revision
    const compares = revision === undefined ? [] : this.#compares(revision)
    const request = guardedTxn([...guards, ...compares], [...this.#writes.values()].map(toRequestOp))
    const isRepeatable = [...this.#writes.keys()].some((name) => this.#pairs.get(name) !== undefined)
    const { signal } = this.#limits
    signal?.throwIfAborted()
    this.#channel.closed.throwIfAborted()
    /** Failure of the first attempt that may have taken effect. */
    let lost: EtcdError | undefined
    for (let failures = 0; ; failures++) {
      try {
        if (await this.#send(request)) return true
        // A conflict. If an earlier attempt got no response, its own write may be the cause: the outcome is unknown.
        break
      } catch (error) {
        given?.throwIfAborted()
        if (!(error instanceof EtcdError) || (lost === undefined && wasNotExecuted(error))) throw error
        lost ??= error
        if (!isRepeatable || !isTransient(error) || signal?.aborted === true) break
      }
      if (failures > 0) await backOff(this.#channel, failures - 1, { signal })
    }
    if (lost !== undefined) throw new EtcdError(lost.code, `the outcome of the commit is unknown: ${lost.message}`)
    await this.#checkGuards(guards)
    return false
  }

  async #checkGuards(guards: etcdserverpb.Compare[]): Promise<void> {
    if (guards.length > 0 && !(await this.#send(guardedTxn(guards, []), true))) throw conditionFailedError()
  }

  async #send(request: etcdserverpb.TxnRequest, repeatable = false): Promise<boolean> {
    const { KVService } = etcdserverpb
    try {
      return (await this.#channel.unary(KVService, KVService.methods.txn, request, { ...this.#limits, repeatable }))
        .succeeded
    } catch (error) {
      if (hasCode(error, 'OUT_OF_RANGE')) return false
      throw error
    }
  }

  #compares(revision: number): etcdserverpb.Compare[] {
    const { Compare, CompareResult, CompareTarget } = etcdserverpb
    const isOld = { target: CompareTarget.MOD, result: CompareResult.LESS, modRevision: revision + 1 }
    const ranges = this.#ranges.map((range) => Object.assign(new Compare(), range, isOld))
    const pairs = [...new TextMap<string, unknown>([...this.#pairs, ...this.#writes]).keys()].map((name) => {
      const modRevision = this.#pairs.has(name) ? (this.#pairs.get(name)?.modRevision ?? 0) : { '<': revision + 1 }
      return { key: Buffer.from(name, 'latin1'), modRevision }
    })
    return [...ranges, ...pairs.flatMap(guardToCompares)]
  }

  async #read(keys: Parameters<EtcdClient['getAll']>[0]): Promise<KeyValues> {
    if (this.#revision !== undefined) {
      return this.#client.getAll(keys, { ...this.#limits, revision: await this.#revision })
    }
    const first = this.#client.getAll(keys, this.#limits)
    this.#revision = first.then(({ revision }) => revision)
    // Avoids an unhandled rejection. The caller gets the same failure from `first`.
    this.#revision.catch(() => undefined)
    return first
  }

  #checkUse(): void {
    if (this.isOver) throw new Error('the transaction is over: await all reads within the function')
  }
}

/** Returns the pair that a read sees after the run's own uncommitted `write`. It keeps the revisions of `before`. */
const pairAfter = (write: AtomicWrite, before: KeyValue | undefined): KeyValue | undefined => {
  if ('delete' in write) return undefined
  const { put, value, lease = 0n, keepLease = false } = write
  const [keyBytes, valueBytes] = [bytesOf(put), bytesOf(value)]
  return withToJson({
    key: utf8Text(keyBytes),
    value: utf8Text(valueBytes),
    keyBytes,
    valueBytes,
    createRevision: before?.createRevision ?? 0,
    modRevision: before?.modRevision ?? 0,
    version: before?.version ?? 0,
    lease: keepLease ? (before?.lease ?? 0n) : typeof lease === 'bigint' ? lease : lease.id,
  })
}
