// In-process calls that the Lock and Election services make to KV, Watch and Lease on behalf of their client. They pass
// the same checks as the client's direct calls.
//
// Reads and watches end when the client disconnects (`signal`), and no new write is proposed. A write that is already
// proposed is still awaited, because the service must know whether it has a key to clean up.

import type { LeaseId } from '../../base/index.ts'
import { CallFailed, type LocalChannel, type LocalCallOptions } from '../invoker/index.ts'
import { type Caller, type ServerCall, Code, type Status, type UnaryCall } from '../../env/index.ts'
import { etcdserverpb, messageOf, modRevisionOf, mvccpb } from '../../proto/index.ts'
import { AUTH_ENABLED } from './anonymous-calls.ts'
import { errors, unmappedError } from './error-catalogue.ts'

const { DeleteRangeRequest, KVService, LeaseGrantRequest, LeaseService } = etcdserverpb
const { WatchCreateRequest, WatchRequest, WatchService } = etcdserverpb

/** The methods take ownership of their requests, return responses that the caller owns, and throw `CallFailed`. */
export class InProcessClient {
  readonly #channel: LocalChannel
  readonly #origin: ServerCall
  readonly #reader: Caller | undefined
  readonly #write: LocalCallOptions

  /**
   * Requests run with the credentials of `origin`. If `reader` is given, reads and watches run as that user instead.
   */
  constructor(channel: LocalChannel, origin: ServerCall | UnaryCall<never>, reader?: Caller) {
    this.#reader = reader
    this.#channel = channel
    this.#origin = origin
    this.#write = { origin, requester: 'canceled' in origin ? origin : undefined }
  }

  /** Retries when a leader change interrupted the read, as clients of etcd do. */
  async range(
    request: etcdserverpb.RangeRequest,
    signal: AbortSignal,
    takesAsIs?: (response: etcdserverpb.RangeResponse) => boolean,
  ): Promise<etcdserverpb.RangeResponse> {
    const options = { origin: this.#origin, caller: this.#reader, signal, takesAsIs }
    for (;;) {
      try {
        return await this.#channel.unary(KVService, KVService.methods.range, request, options)
      } catch (error) {
        if (!(error instanceof CallFailed) || error.status !== errors.leaderChanged) throw error
      }
    }
  }

  txn(request: etcdserverpb.TxnRequest): Promise<etcdserverpb.TxnResponse> {
    return this.#channel.unary(KVService, KVService.methods.txn, request, this.#write)
  }

  delete(key: Uint8Array): Promise<etcdserverpb.DeleteRangeResponse> {
    const request = messageOf(DeleteRangeRequest, { key })
    return this.#channel.unary(KVService, KVService.methods.deleteRange, request, this.#write)
  }

  async grant(ttlSeconds: number): Promise<LeaseId> {
    const request = messageOf(LeaseGrantRequest, { ttl: ttlSeconds })
    const { leaseGrant } = LeaseService.methods
    return (await this.#channel.unary(LeaseService, leaseGrant, request, this.#write)).id
  }

  /**
   * Yields the responses that have events. Ends when a compaction has canceled the watcher. After `auth enable` it
   * resumes like any client, so that a call whose certificate names a user keeps its place in the queue.
   */
  async *watch(
    createRequest: etcdserverpb.WatchCreateRequest,
    signal: AbortSignal,
  ): AsyncGenerator<etcdserverpb.WatchResponse, void, void> {
    const options = { origin: this.#origin, caller: this.#reader, signal }
    const { watch } = WatchService.methods
    let { startRevision } = createRequest
    for (let isResuming = false; ; isResuming = true) {
      const create = messageOf(WatchCreateRequest, { ...createRequest, startRevision })
      const request = messageOf(WatchRequest, { createRequest: create })
      try {
        for await (const response of this.#channel.messages(WatchService, watch, request, options)) {
          if (response.compactRevision !== 0) return
          if (response.canceled)
            throw new CallFailed(isResuming ? AUTH_ENABLED : { code: Code.unknown, message: response.cancelReason })
          isResuming = false
          if (response.events.length === 0) continue
          // The header's revision is ahead of the events while a watcher catches up.
          startRevision = modRevisionOf(mvccpb.EventCodec.decode(response.events.at(-1)!).kv!) + 1
          yield response
        }
        return
      } catch (error) {
        if (isResuming || !(error instanceof CallFailed) || error.status !== AUTH_ENABLED) throw error
      }
    }
  }
}

/**
 * Responds to a call with the result of `work`. `signal` aborts when the client disconnects; `work` then cleans up
 * after itself.
 */
export function respondWith<Res>(call: UnaryCall<Res>, work: (signal: AbortSignal) => Promise<Res>): void {
  const gone = new AbortController()
  call.onCancel(() => gone.abort())
  work(gone.signal).then(
    (response) => call.respond(response),
    (error: unknown) => call.fail(statusOf(error)),
  )
}

/** @throws CallFailed when the client has disconnected. */
export function throwIfDisconnected(signal: AbortSignal): void {
  if (signal.aborted) throw new CallFailed(errors.contextCanceled)
}

/**
 * Converts the failure of an inner call to the status for the client. The text stays, but most codes become UNKNOWN, as
 * in etcd, whose services make these calls through its client library.
 */
function statusOf(error: unknown): Status {
  if (!(error instanceof CallFailed)) return unmappedError(error)
  const { code } = error.status
  const isKept = code === Code.canceled || code === Code.deadlineExceeded || code === Code.unknown
  return isKept || error.status === AUTH_ENABLED ? error.status : { code: Code.unknown, message: error.status.message }
}
