// v3electionpb.Election.Observe: streams announcements, the values of the leader's key. The first message is the
// current leader's; nothing is sent while there is no leader. A slow reader may miss announcements, but never the
// newest.

import { copyBytes } from '../../base/index.ts'
import { CallFailed, type LocalChannel } from '../invoker/index.ts'
import type { StreamCall, StreamHandler } from '../../env/index.ts'
import { etcdserverpb, keyBytesOf, messageOf, modRevisionOf, mvccpb, v3electionpb } from '../../proto/index.ts'
import { AUTH_ENABLED } from './anonymous-calls.ts'
import { InProcessClient } from './in-process-client.ts'
import { readLeader } from './leader-response.ts'
import { type LockQueueRange, oldestKeyRequest, lockQueueRange, watchAfter } from './queue-requests.ts'
import { isDeletion } from './lock-queue.ts'

const { LeaderResponse } = v3electionpb
type Header = etcdserverpb.ResponseHeader | undefined

export class ElectionObserveStream implements StreamHandler<v3electionpb.LeaderRequest> {
  readonly #client: InProcessClient
  readonly #call: StreamCall<v3electionpb.LeaderResponse>
  readonly #gone = new AbortController()
  #onDrain: (() => void) | undefined

  constructor(channel: LocalChannel, call: StreamCall<v3electionpb.LeaderResponse>) {
    this.#client = new InProcessClient(channel, call)
    this.#call = call
  }

  onMessage({ name }: v3electionpb.LeaderRequest): void {
    const end = (error: unknown): void => {
      const status = error instanceof CallFailed ? error.status : undefined
      // Any other inner failure ends the stream with OK: clients then observe again (as in etcd).
      if (status === AUTH_ENABLED) this.#call.fail(status)
      else this.#call.end(status)
    }
    this.#observe(lockQueueRange(name)).then(end, end)
  }

  onHalfClose(): void {
    // The only request has already arrived; announcements continue.
  }

  onCancel(): void {
    this.#gone.abort()
    this.onDrain()
  }

  onDrain(): void {
    this.#onDrain?.()
    this.#onDrain = undefined
  }

  /** Follows one leader after another, until the client disconnects or a compaction cancels the watch. */
  async #observe(queue: LockQueueRange): Promise<void> {
    const { signal } = this.#gone
    while (!signal.aborted) {
      const leader = await this.#sendLeader(queue)
      if (leader === undefined || !(await this.#sendUpdates(leader.key, leader.header))) return
    }
  }

  /**
   * Sends the current leader's value, waiting for a leader if necessary. Returns undefined if a compaction cancels that
   * wait.
   */
  async #sendLeader(queue: LockQueueRange): Promise<{ key: Uint8Array; header: Header } | undefined> {
    const { signal } = this.#gone
    const current = await readLeader(this.#client, queue, signal)
    const { header, kv, lazyKv } = current
    if (lazyKv !== undefined) {
      const keyRequest = Object.assign(oldestKeyRequest(queue), { revision: header!.revision })
      const [{ kvs }] = await Promise.all([this.#client.range(keyRequest, signal), this.#send(current)])
      return { key: keyBytesOf(kvs[0]!), header }
    }
    const first = kv === undefined ? await this.#firstPut(queue, header) : { header, kv }
    if (first === undefined) return undefined
    await this.#send(messageOf(LeaderResponse, first))
    // Copy the key: a view would keep the whole key-value pair in memory.
    return { key: copyBytes(keyBytesOf(first.kv)), header: first.header }
  }

  /**
   * Waits for the first put in the queue after the revision of `after`, and returns it with its own revision in the
   * header. Returns undefined if a compaction cancels the watch.
   */
  async #firstPut(queue: LockQueueRange, after: Header): Promise<Announcement | undefined> {
    const create = watchAfter(after, queue.prefix)
    create.rangeEnd = queue.end
    create.filters = [etcdserverpb.FilterType.NODELETE]
    for await (const { header, events } of this.#client.watch(create, this.#gone.signal)) {
      const kv = events[0] && mvccpb.EventCodec.decode(events[0]).kv
      if (kv === undefined || header === undefined) continue
      header.revision = modRevisionOf(kv)
      return { header, kv }
    }
    return undefined
  }

  /**
   * Sends every new value of the leader's key. Returns true when the key was deleted, false when its history is
   * compacted.
   */
  async #sendUpdates(key: Uint8Array, after: Header): Promise<boolean> {
    for await (const { header, events } of this.#client.watch(watchAfter(after, key), this.#gone.signal)) {
      for (const event of events) {
        if (isDeletion(event)) return true
        const { kv } = mvccpb.EventCodec.decode(event)
        if (kv !== undefined) await this.#send(messageOf(LeaderResponse, { header, kv }))
      }
    }
    return false
  }

  /** Sends a message, and resolves when the client accepts more. */
  async #send(response: v3electionpb.LeaderResponse): Promise<void> {
    if (this.#call.send(response)) return
    await new Promise<void>((resolve) => (this.#onDrain = resolve))
  }
}

interface Announcement {
  readonly header: Header
  readonly kv: Uint8Array
}
