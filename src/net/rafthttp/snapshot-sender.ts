// Sends a snapshot to an etcd member: one request with the raft message, then the database file (etcd's
// server/etcdserver/api/rafthttp/snapshot_sender.go).

import type { ClientRequest, IncomingMessage } from 'node:http'
import { type MemberId, formatMs, hexId, humanBytes, splitBytes } from '../../base/index.ts'
import type { raftpb } from '../../proto/index.ts'
import type { PeerContext } from '../peer/context.ts'
import { requestFailure } from '../grpc/dial-failure.ts'
import { PEER_LIMITS } from '../peer/limits.ts'
import type { Dialer } from './dialer.ts'
import { ETCD_LINK_LIMITS } from './limits.ts'
import { readText } from './response-text.ts'
import { writeLengthPrefixed } from './stream-codecs.ts'

/** Position and bytes of the magic number in a bbolt file. */
const MAGIC_AT = 16
const MAGIC = 0xed0cdaed

/**
 * Uploads a snapshot. Resolves with true when the member has stored it durably and passed the message to Raft. Never
 * rejects, and always closes `chunks`.
 */
export async function postSnapshot(
  context: PeerContext,
  dialer: Dialer,
  id: MemberId,
  url: string,
  message: raftpb.Message,
  chunks: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): Promise<boolean> {
  const { logger, memberId } = context.options
  const instruments = context.metrics.of(id)
  const startMs = context.nowMs()
  let sentBytes = 0
  const fields = (): Record<string, unknown> => ({
    'local-member-id': hexId(memberId),
    'remote-peer-id': hexId(id),
    'snapshot-index': message.snapshot?.metadata?.index ?? 0,
    bytes: sentBytes,
    size: humanBytes(sentBytes),
  })
  logger.info('sending database snapshot', fields())
  instruments.snapshotsSending.set(1)
  let upload: Upload | undefined
  try {
    for await (const chunk of chunks) {
      signal.throwIfAborted()
      if (upload === undefined) {
        // If the receiver ran quorate when this snapshot began, the chunks are in quorate's format, not a bbolt file.
        // etcd would store them unchecked, and then fail at every start.
        if (!isDatabase(chunk)) throw new Error('the member has changed its protocol')
        // The request starts with the first chunk, because etcd gives up an upload that stalls for 5 s.
        upload = new Upload(context, dialer.request(url, '/raft/snapshot', 'POST', id, true), signal)
        const head: Uint8Array[] = []
        writeLengthPrefixed(message, head)
        await upload.write(Buffer.concat(head))
      }
      await upload.write(chunk)
      sentBytes += chunk.length
      instruments.sentBytes.inc(chunk.length)
    }
    if (upload === undefined) throw new Error('the snapshot is empty')
    await upload.finish()
    const tookMs = context.nowMs() - startMs
    logger.info('sent database snapshot', { ...fields(), took: formatMs(tookMs) })
    instruments.snapshotSent.inc()
    instruments.snapshotSendSeconds.observe(tookMs / 1000)
    return true
  } catch (error) {
    upload?.end()
    logger.warn('failed to send database snapshot', { ...fields(), error: upload?.failure ?? error })
    instruments.snapshotSendFailures.inc()
    return false
  } finally {
    instruments.snapshotsSending.set(0)
  }
}

const isDatabase = (first: Uint8Array): boolean =>
  first.length >= MAGIC_AT + 4 && new DataView(first.buffer, first.byteOffset).getUint32(MAGIC_AT, true) === MAGIC

/** Wraps the HTTP request of a snapshot upload in promises, with timeouts. */
class Upload {
  readonly #context: PeerContext
  readonly #request: ClientRequest
  /** Resolves when the member responds with success. Rejects if it refuses, which it may do before the upload ends. */
  readonly #accepted: Promise<void>
  /** Reason why the request ended early. */
  failure: string | undefined

  constructor(context: PeerContext, request: ClientRequest, signal: AbortSignal) {
    this.#context = context
    this.#request = request
    const onAbort = (): void => void request.destroy(new Error('canceled'))
    signal.addEventListener('abort', onAbort, { once: true })
    const response = new Promise<IncomingMessage>((resolve, reject) => {
      request.on('response', resolve)
      request.on('error', (error) => {
        this.failure ??= requestFailure(error)
        reject(error)
      })
      request.on('close', () => {
        signal.removeEventListener('abort', onAbort)
        reject(new Error('the connection was closed'))
      })
    })
    this.#accepted = response.then((arrived) => this.#checkResponse(arrived))
    this.#accepted.catch(() => undefined)
    request.setHeader('Content-Type', 'application/octet-stream')
  }

  /**
   * Writes `bytes`, and resolves when the connection has taken them.
   * @throws Error when the request has ended
   */
  async write(bytes: Uint8Array): Promise<void> {
    for (const piece of splitBytes(bytes)) {
      const taken = new Promise<void>((resolve, reject) => {
        this.#request.write(piece, (error) => (error ? reject(error) : resolve()))
      })
      await this.#within(PEER_LIMITS.snapshotStallMs, Promise.race([taken, this.#accepted]))
    }
  }

  /**
   * Resolves when the member has everything.
   * @throws Error with its refusal
   */
  async finish(): Promise<void> {
    this.#request.end()
    await this.#within(ETCD_LINK_LIMITS.snapshotResponseMs, this.#accepted)
  }

  end(): void {
    this.#request.destroy()
  }

  async #checkResponse(response: IncomingMessage): Promise<void> {
    const text = await readText(response)
    if (response.statusCode === 204) return
    this.failure ??= `unexpected http status ${response.statusCode}: ${text}`
    throw new Error(this.failure)
  }

  async #within(limitMs: number, work: Promise<void>): Promise<void> {
    const timer = this.#context.options.clock.after(limitMs, () => this.#request.destroy(new Error('no progress')))
    try {
      await work
    } finally {
      timer.cancel()
    }
  }
}
