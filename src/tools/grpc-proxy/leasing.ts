// `--experimental-leasing-prefix`: serves linearizable reads of single keys from the proxy's memory, by the protocol of
// Go's `clientv3/leasing`.
//
// A reader claims a key by creating `<prefix><key>` with its lease, in the transaction that reads it. A write happens
// only while none of its keys is claimed; otherwise the writer sets each claim to "REVOKE" and waits. The holder sees
// that, forgets the value and deletes the claim.
//
// Invariant: a value is forgotten before its claim is deleted, and is not served once its lease may have expired
// (leasing.test.ts).

import { pause, markExceptionsFatal } from '../../env/index.ts'
import { NO_LEASE, TextMap, concatBytes, keyOf, untilAborted } from '../../base/index.ts'
import { addRangePrefix } from '../../client/index.ts'
import {
  encodeLosslessText,
  createRevisionOf,
  etcdserverpb,
  keyBytesOf,
  leaseOf,
  messageOf,
  valueOf,
} from '../../proto/index.ts'
import { PROXY_LIMITS } from './limits.ts'
import { type ProxySessionLease, type ProxySessionParts, holdLease, callAsProxy } from './proxy-session-lease.ts'
import type { RequestedKeys } from './range-cache.ts'
import { type CallerContext, errorFromStatus } from './upstream.ts'
import type { WatchCoalescer } from './watch-coalescer.ts'
import { ProxyWatcher, type WatcherStream } from './watcher.ts'

const { Compare, CompareTarget, DeleteRangeRequest, KVService, PutRequest, RangeRequest, RequestOp, TxnRequest } =
  etcdserverpb
const { WatchCreateRequest } = etcdserverpb
const REVOKE = encodeLosslessText('REVOKE')
const TTL_SECONDS = 60
/** Time before a key is claimed again, so that a waiting writer can get its write in. */
const BACK_OFF_MS = 2000
const POLL_MS_MAX = 250

interface KeyClaim {
  readonly lease: ProxySessionLease
  /** Cached response; undefined while the key is being claimed, and during the back-off. */
  response: etcdserverpb.RangeResponse | undefined
}

export class LeasedKeyCache {
  static {
    markExceptionsFatal(this)
  }

  readonly #parts: ProxySessionParts
  readonly #coalescer: WatchCoalescer
  readonly #prefix: Uint8Array
  readonly #claims = new TextMap<string, KeyClaim>()
  #sizeBytes = 0
  #lease: ProxySessionLease | undefined

  constructor(parts: ProxySessionParts, coalescer: WatchCoalescer, prefix: Uint8Array) {
    this.#coalescer = coalescer
    this.#parts = parts
    this.#prefix = prefix
  }

  /** Keeps the lease alive to which claims are attached. Resolves when the proxy has stopped. */
  run(): Promise<void> {
    return holdLease(this.#parts, TTL_SECONDS, async (lease) => void (this.#lease = lease))
  }

  forget(): void {
    this.#lease?.giveUp()
  }

  /** Serves a read from a claimed key, or tries to claim it. Returns undefined if the caller must ask the cluster. */
  async read(
    request: etcdserverpb.RangeRequest,
    { headers }: CallerContext,
  ): Promise<etcdserverpb.RangeResponse | undefined> {
    if (headers.token !== undefined || !isPlain(request)) return undefined
    const known = this.#claims.get(keyOf(request.key))
    if (known !== undefined) return this.#holds(known.lease) ? known.response : undefined
    const lease = this.#lease
    const isFull = this.#claims.size >= PROXY_LIMITS.cacheEntries || this.#sizeBytes >= PROXY_LIMITS.cacheBytes
    if (lease === undefined || !this.#holds(lease) || isFull || request.serializable) return undefined
    return new Promise((resolve) => void this.#claim(request, lease, resolve))
  }

  /** Executes `op` once none of the `written` keys is claimed. */
  async write(
    op: etcdserverpb.RequestOp,
    written: readonly RequestedKeys[],
    caller: CallerContext,
  ): Promise<etcdserverpb.TxnResponse> {
    const ranges = written.map((range) => addRangePrefix(range, this.#prefix))
    const compare = ranges.map((range) => createdAt(range, 0))
    const reads = ranges.map((range) => messageOf(RequestOp, { requestRange: messageOf(RangeRequest, range) }))
    for (let pauseMs = 2; ; pauseMs = Math.min(2 * pauseMs, POLL_MS_MAX)) {
      const response = await this.#txn({ compare, success: [op], failure: reads }, caller)
      if (response.succeeded) return response
      for (const kv of response.responses.flatMap(({ responseRange }) => responseRange?.kvs ?? [])) {
        if (valueOf(kv).length > 0) continue
        const key = keyBytesOf(kv)
        const requestPut = messageOf(PutRequest, { key, value: REVOKE, ignoreLease: true })
        await this.#txn(
          { compare: [createdAt({ key }, createRevisionOf(kv))], success: [messageOf(RequestOp, { requestPut })] },
          caller,
        )
      }
      await pause(this.#parts.clock, pauseMs, caller.signal)
    }
  }

  #holds({ lost, untilMs }: ProxySessionLease): boolean {
    return !lost.aborted && this.#parts.clock.monotonicMs() < untilMs
  }

  /** Reads and claims a key, serves it until the claim is revoked, deletes the claim, and waits for `BACK_OFF_MS`. */
  async #claim(
    request: etcdserverpb.RangeRequest,
    lease: ProxySessionLease,
    onRead: (response: KeyClaim['response']) => void,
  ): Promise<void> {
    const name = keyOf(request.key)
    const key = concatBytes([this.#prefix, request.key])
    const claim: KeyClaim = { lease, response: undefined }
    const own = (txn: Partial<etcdserverpb.TxnRequest>) => callAsProxy(this.#parts, (caller) => this.#txn(txn, caller))
    this.#claims.set(name, claim)
    try {
      const read = messageOf(RequestOp, { requestRange: request })
      const put = messageOf(RequestOp, { requestPut: messageOf(PutRequest, { key, lease: lease.id }) })
      const { header, succeeded, responses } = await own({
        compare: [createdAt({ key }, 0)],
        success: [read, put],
        failure: [read],
      })
      const response = { ...responses[0]!.responseRange!, header }
      onRead(response)
      if (succeeded) {
        // Do not cache a key that has a lease: it can expire without any writer revoking our claim.
        if (response.kvs.every((kv) => leaseOf(kv) === NO_LEASE)) await this.#serve(claim, key, response)
        const remove = messageOf(RequestOp, { requestDeleteRange: messageOf(DeleteRangeRequest, { key }) })
        await own({ compare: [createdAt({ key }, header!.revision)], success: [remove] })
      }
    } catch (error) {
      // The claim may still exist, and would block writers. Revoking the proxy's lease deletes it, with all others.
      if (!lease.lost.aborted) this.#parts.logger.warn('giving up all leased keys', { error })
      lease.giveUp()
      onRead(undefined)
    }
    await pause(this.#parts.clock, BACK_OFF_MS, lease.lost)
    this.#claims.delete(name)
  }

  /** Serves `response` until the claim at `key` changes, or can no longer be watched. */
  async #serve(claim: KeyClaim, key: Uint8Array, response: etcdserverpb.RangeResponse): Promise<void> {
    const request = messageOf(WatchCreateRequest, { key, startRevision: response.header!.revision + 1 })
    let watcher: ProxyWatcher | undefined
    const sizeBytes = key.length + (response.kvs[0]?.length ?? 0)
    claim.response = response
    this.#sizeBytes += sizeBytes
    try {
      const changed = new Promise<void>((resolve, reject) => {
        const stream: WatcherStream = {
          headers: {},
          onCreated(own, { canceled }) {
            own.isCreated = true
            if (canceled) resolve()
          },
          onEvents() {
            resolve()
            return true
          },
          onProgress: () => undefined,
          onCanceled: () => resolve(),
          fail: (status) => reject(errorFromStatus(status)),
        }
        this.#coalescer.add((watcher = new ProxyWatcher(stream, request)))
      })
      await untilAborted(claim.lease.lost, changed)
    } finally {
      if (watcher !== undefined) this.#coalescer.remove(watcher)
      claim.response = undefined
      this.#sizeBytes -= sizeBytes
    }
  }

  #txn(txn: Partial<etcdserverpb.TxnRequest>, caller: CallerContext): Promise<etcdserverpb.TxnResponse> {
    return this.#parts.upstream.unary(KVService, KVService.methods.txn, messageOf(TxnRequest, txn), caller)
  }
}

const createdAt = (range: Partial<RequestedKeys>, createRevision: number): etcdserverpb.Compare =>
  messageOf(Compare, { ...range, target: CompareTarget.CREATE, createRevision })

/** Tells whether a request asks for the current value of one key, without options. */
const isPlain = ({ key, rangeEnd, ...options }: etcdserverpb.RangeRequest): boolean =>
  key.length > 0 && rangeEnd.length === 0 && !Object.values({ ...options, serializable: false }).some(Boolean)
