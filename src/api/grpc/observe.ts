// v3electionpb.Election.Observe: streams the announcements of leaders. The first message is that of the current leader;
// nothing is sent while there is none. A slow reader may miss announcements, but never the newest one.

import type { LocalChannel } from '../invoker/index.js'
import type { StreamCall, StreamHandler } from '../../env/index.js'
import { etcdserverpb, keyBytesOf, messageOf, modRevisionOf, mvccpb, v3electionpb } from '../../proto/index.js'
import { InnerCalls } from './inner-calls.js'
import { type Queue, oldestIn, queueOf, watchAfter } from './queue-requests.js'
import { isDeletion } from './lock-queue.js'

const { LeaderResponse } = v3electionpb
type Header = etcdserverpb.ResponseHeader | undefined

export class Observation implements StreamHandler<v3electionpb.LeaderRequest> {
  readonly #calls: InnerCalls
  readonly #call: StreamCall<v3electionpb.LeaderResponse>
  readonly #gone = new AbortController()
  #onDrain: (() => void) | undefined

  constructor(channel: LocalChannel, call: StreamCall<v3electionpb.LeaderResponse>) {
    this.#calls = new InnerCalls(channel, call)
    this.#call = call
  }

  onMessage({ name }: v3electionpb.LeaderRequest): void {
    const end = (): void => this.#call.end()
    // Any inner failure ends the stream with OK: clients then observe again (as in etcd).
    this.#observe(queueOf(name)).then(end, end)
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

  /** Returns when the stream cannot continue. */
  async #observe(queue: Queue): Promise<void> {
    const { signal } = this.#gone
    while (!signal.aborted) {
      const { header, kvs } = await this.#calls.range(oldestIn(queue), signal)
      const first = kvs[0] === undefined ? await this.#firstPut(queue, header) : { header, kv: kvs[0] }
      if (first === undefined) return
      await this.#send(first.header, first.kv)
      if (!(await this.#sendUpdates(keyBytesOf(first.kv), first.header))) return
    }
  }

  /**
   * Returns the first announcement after the revision of `after`, as if it had been read at its own revision; undefined
   * if it was missed.
   */
  async #firstPut(queue: Queue, after: Header): Promise<Announcement | undefined> {
    const create = watchAfter(after, queue.prefix)
    create.rangeEnd = queue.end
    create.filters = [etcdserverpb.FilterType.NODELETE]
    for await (const { header, events } of this.#calls.watch(create, this.#gone.signal)) {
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
    for await (const { header, events } of this.#calls.watch(watchAfter(after, key), this.#gone.signal)) {
      for (const event of events) {
        if (isDeletion(event)) return true
        const { kv } = mvccpb.EventCodec.decode(event)
        if (kv !== undefined) await this.#send(header, kv)
      }
    }
    return false
  }

  /** Sends a message, and resolves when the client accepts more. */
  async #send(header: Header, kv: Uint8Array): Promise<void> {
    if (this.#call.send(messageOf(LeaderResponse, { header, kv }))) return
    await new Promise<void>((resolve) => (this.#onDrain = resolve))
  }
}

interface Announcement {
  readonly header: Header
  readonly kv: Uint8Array
}
