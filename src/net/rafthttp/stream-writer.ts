// Sends messages on a stream that the other member has opened: the endless response to its request.

import type { ServerResponse } from 'node:http'
import { type MemberId, RingQueue, hexId, splitBytes } from '../../base/index.ts'
import type { raftpb } from '../../proto/index.ts'
import type { PeerContext } from '../peer/context.ts'
import { messageBytes } from '../peer/frames.ts'
import { PEER_LIMITS } from '../peer/limits.ts'
import { type StreamEncoder, type StreamKind, encoderOf } from './stream-codecs.ts'

/** Names of the stream kinds in etcd's log lines. */
export const STREAM_NAMES: Readonly<Record<StreamKind, string>> = {
  message: 'stream Message',
  msgapp: 'stream MsgApp v2',
}

const NO_ENCODER: StreamEncoder = { heartbeat: new Uint8Array(0), encode: () => undefined }

export class EtcdStreamWriter {
  readonly #context: PeerContext
  readonly #to: MemberId
  readonly #kind: StreamKind
  readonly #bytesMax: number
  /** Called when the stream broke with messages on their way. */
  readonly #onLost: () => void
  #response: ServerResponse | undefined
  #encoder = NO_ENCODER
  /** Encoded messages that wait for the next `flush`. */
  #parts: Uint8Array[] = []
  #partBytes = 0
  /** Flushed bytes that wait for the connection to drain. */
  readonly #unsent = new RingQueue<Uint8Array>()
  #unsentBytes = 0
  /** Time of the last write or drain. The write timeout and the link heartbeats count from it. */
  #movedMs = 0

  constructor(context: PeerContext, to: MemberId, kind: StreamKind, onLost: () => void) {
    this.#context = context
    this.#to = to
    this.#kind = kind
    this.#bytesMax = kind === 'msgapp' ? context.queueBytesMax : PEER_LIMITS.controlQueueBytes
    this.#onLost = onLost
  }

  get isOpen(): boolean {
    return this.#response !== undefined
  }

  /** Sends on `response` from now on. An earlier stream is destroyed, since the member has stopped reading it. */
  attach(response: ServerResponse): void {
    this.#drop(this.#response)
    this.#response = response
    this.#encoder = encoderOf(this.#kind)
    this.#movedMs = this.#context.nowMs()
    response.on('drain', () => this.#response === response && this.#writeUnsent(response))
    response.on('error', () => undefined) // 'close' follows
    response.on('close', () => this.#onClose(response))
    response.flushHeaders()
    this.#context.options.logger.info('established TCP streaming connection with remote peer', this.#fields())
  }

  /** Queues a message for the next `flush`. False when there is no room for it. */
  push(message: raftpb.Message): boolean {
    const waiting = this.#partBytes + this.#unsentBytes + (this.#response?.writableLength ?? 0)
    if (waiting > 0 && waiting + messageBytes(message) > this.#bytesMax) return false
    const before = this.#parts.length
    this.#encoder.encode(message, this.#parts)
    for (let i = before; i < this.#parts.length; i++) this.#partBytes += this.#parts[i]!.length
    return true
  }

  flush(): void {
    if (this.#partBytes === 0) return
    const bytes = this.#parts.length === 1 ? this.#parts[0]! : Buffer.concat(this.#parts, this.#partBytes)
    this.#parts = []
    this.#partBytes = 0
    this.#write(bytes)
  }

  /** Enforces the write timeout and sends link heartbeats. `pausedMs`, a stall of this process, does not count. */
  check(nowMs: number, pausedMs: number): void {
    const response = this.#response
    if (response === undefined) return
    this.#movedMs += pausedMs
    if (response.writableNeedDrain) {
      if (nowMs - this.#movedMs > this.#context.writeTimeoutMs) response.destroy()
    } else if (nowMs - this.#movedMs >= PEER_LIMITS.pingMs) this.#write(this.#encoder.heartbeat)
  }

  /** Ends the stream after everything that was sent on it. Idempotent. */
  close(): void {
    this.flush()
    const response = this.#response
    this.#response = undefined
    for (let piece = this.#unsent.shift(); piece !== undefined; piece = this.#unsent.shift()) response?.write(piece)
    this.#unsentBytes = 0
    response?.end()
  }

  #write(bytes: Uint8Array): void {
    const response = this.#response
    if (response === undefined) return
    this.#context.metrics.of(this.#to).sentBytes.inc(bytes.length)
    for (const piece of splitBytes(bytes)) this.#unsent.push(piece)
    this.#unsentBytes += bytes.length
    if (!response.writableNeedDrain) this.#writeUnsent(response)
  }

  #writeUnsent(response: ServerResponse): void {
    this.#movedMs = this.#context.nowMs()
    for (let piece = this.#unsent.shift(); piece !== undefined; piece = this.#unsent.shift()) {
      this.#unsentBytes -= piece.length
      if (!response.write(piece)) return
    }
  }

  #onClose(response: ServerResponse): void {
    if (this.#response !== response) return
    this.#response = undefined
    this.#drop(undefined)
    this.#context.options.logger.warn('lost TCP streaming connection with remote peer', this.#fields())
    this.#onLost()
  }

  #drop(response: ServerResponse | undefined): void {
    this.#parts = []
    this.#partBytes = 0
    this.#unsent.clear()
    this.#unsentBytes = 0
    response?.destroy()
  }

  #fields(): Record<string, unknown> {
    return {
      'stream-writer-type': STREAM_NAMES[this.#kind],
      'local-member-id': hexId(this.#context.options.memberId),
      'remote-peer-id': hexId(this.#to),
    }
  }
}
