// Sends Raft messages as single POSTs to an etcd member that has no stream open. A few run at once, so they may be
// reordered.
//
// When a keep-alive connection breaks, we cannot tell whether the member has read the POST. A message with a term is
// sent again, since Raft ignores duplicates. Forwarded requests have no term and are not safe to repeat: etcd would
// apply a proposal twice, and could confirm a repeated read index with the heartbeats of the first. They are posted
// only once. A stale connection seldom loses one, because the dialer gives up an idle connection before etcd does.
//
// Rejected: a new connection for each forwarded request, which triples the CPU time of a call.

import type { ClientRequest } from 'node:http'
import { type MemberId, RingQueue, splitBytes } from '../../base/index.ts'
import { raftpb } from '../../proto/index.ts'
import type { PeerContext } from '../peer/context.ts'
import { requestFailure } from '../grpc/dial-failure.ts'
import { isForwarded } from '../peer/messages.ts'
import type { Dialer } from './dialer.ts'
import { speaksEtcd } from './headers.ts'
import { ETCD_LINK_LIMITS } from './limits.ts'
import { readText } from './response-text.ts'
import type { UrlPicker } from './url-picker.ts'

export interface PostOwner {
  readonly id: MemberId
  readonly urls: UrlPicker
  onProtocol(isEtcd: boolean): void
  /** Called when a message was lost. */
  onLost(): void
}

export class RaftMessagePoster {
  readonly #context: PeerContext
  readonly #dialer: Dialer
  readonly #owner: PostOwner
  readonly #waiting = new RingQueue<raftpb.Message>()
  readonly #inFlight = new Set<ClientRequest>()
  #isStopped = false

  constructor(context: PeerContext, dialer: Dialer, owner: PostOwner) {
    this.#context = context
    this.#dialer = dialer
    this.#owner = owner
  }

  /** Queues a message. Returns false when the queue is full. */
  push(message: raftpb.Message): boolean {
    if (this.#waiting.length >= ETCD_LINK_LIMITS.posts) return false
    this.#waiting.push(message)
    this.#next()
    return true
  }

  /** Drops everything that waits or is under way. */
  stop(): void {
    this.#isStopped = true
    this.#waiting.clear()
    for (const request of this.#inFlight) request.destroy()
  }

  #next(): void {
    while (!this.#isStopped && this.#waiting.length > 0 && this.#inFlight.size < ETCD_LINK_LIMITS.postsAtOnce) {
      const message = this.#waiting.shift()!
      this.#post(raftpb.MessageCodec.encode(message), isForwarded(message.type) ? 'only' : 'first')
    }
  }

  /** Posts one message. A `second` attempt takes a new connection, since other idle ones may be closed too. */
  #post(bytes: Uint8Array, attempt: 'only' | 'first' | 'second'): void {
    const { id, urls } = this.#owner
    const url = urls.current
    let request: ClientRequest
    try {
      request = this.#dialer.request(url, '/raft', 'POST', id, attempt === 'second')
    } catch (error) {
      this.#lose(url, String(error))
      return
    }
    const { options, readTimeoutMs } = this.#context
    const startTimer = () => options.clock.after(readTimeoutMs, () => request.destroy(new Error('i/o timeout')))
    let timer = startTimer()
    const settle = (): boolean => {
      timer.cancel()
      return this.#inFlight.delete(request) && !this.#isStopped
    }
    this.#inFlight.add(request)
    request.on('error', (error: NodeJS.ErrnoException) => {
      if (!settle()) return
      // The member closed the idle connection just as we reused it. Retry once, on a new connection.
      if (attempt === 'first' && request.reusedSocket && error.code === 'ECONNRESET') this.#post(bytes, 'second')
      else this.#lose(url, requestFailure(error))
      this.#next()
    })
    request.on('response', (response) => {
      void readText(response).then((text) => {
        if (!settle()) return
        // The member may refuse the message before we have sent all of it. Stop sending then.
        if (!request.writableEnded) request.destroy()
        const isEtcd = speaksEtcd(response)
        if (response.statusCode === 204) this.#context.metrics.of(id).sentBytes.inc(bytes.length)
        else this.#lose(url, `unexpected http status ${response.statusCode}: ${text}`)
        if (isEtcd !== undefined) this.#owner.onProtocol(isEtcd)
        this.#next()
      })
    })
    request.setHeader('Content-Type', 'application/protobuf')
    request.setHeader('Content-Length', bytes.length)
    const pieces = splitBytes(bytes)
    const writeNext = (error?: Error | null): void => {
      if (error || !this.#inFlight.has(request)) return
      timer.cancel()
      timer = startTimer()
      const piece = pieces.next()
      if (piece.done === true) request.end()
      else request.write(piece.value, writeNext)
    }
    writeNext()
  }

  #lose(url: string, reason: string): void {
    this.#context.options.logger.debug('failed to post a Raft message', { url, error: reason })
    this.#context.metrics.of(this.#owner.id).sentFailures.inc()
    this.#owner.urls.leave(url)
    this.#owner.onLost()
  }
}
