// A connection to one URL of a member, with its gRPC calls. It never reconnects: its owner creates a new channel.

import { authorityOf, memberAddress } from '../../base/index.ts'
import { Code, type Status } from '../../env/index.ts'
import { PreparedField } from '../hpack/index.ts'
import type { DialedConnection } from '../http2/index.ts'
import type { DialCause } from './dial-failure.ts'
import { Dial, type DialOptions, type DialOwner } from './dial.ts'

export interface QueuedCall {
  /** Called when the connection has room for the call's stream. */
  begin(connection: DialedConnection): void
  /** Called when the call cannot begin, or has lost its connection. */
  finish(status: Status): void
}

export class DialedChannel implements DialOwner {
  readonly receiveBytesMax: number
  /** Reason why the dial failed or the connection ended. */
  failure: string | undefined
  cause: DialCause | undefined
  readonly #dial: Dial
  /** Header fields of every call; pseudo-header fields come first. */
  readonly #fields: readonly PreparedField[]
  readonly #paths = new Map<string, readonly PreparedField[]>()
  readonly #calls = new Set<QueuedCall>()
  /** Calls without a stream yet, in order. */
  readonly #waiting = new Set<QueuedCall>()
  #isClosed = false

  /** @throws Error when `url` is not a member's URL, or needs TLS and `options` have none. */
  constructor(url: string, options: DialOptions, receiveBytesMax: number, metadata: readonly PreparedField[] = []) {
    const address = memberAddress(url)
    if (address.secure && options.tls === undefined) throw new Error(`no TLS for ${url}`)
    this.receiveBytesMax = receiveBytesMax
    this.#dial = new Dial(address, options, this)
    this.#fields = [
      new PreparedField(':method', 'POST'),
      new PreparedField(':scheme', address.secure ? 'https' : 'http'),
      new PreparedField(':authority', authorityOf(address), true),
      new PreparedField('content-type', 'application/grpc', true),
      new PreparedField('te', 'trailers', true),
      ...metadata,
    ]
  }

  /** Starts dialling. Called once. */
  open(): this {
    this.#dial.start()
    return this
  }

  /** Tells whether the other side has accepted the connection. */
  get isConnected(): boolean {
    return this.#dial.isConnected
  }

  /** Tells whether the channel uses a tunnel over HTTP/1.1. */
  get isOverHttp1(): boolean {
    return this.#dial.isOverHttp1
  }

  /** The connection; undefined until the server's SETTINGS have arrived. */
  get connection(): DialedConnection | undefined {
    return this.#dial.connection
  }

  /** Tells whether the channel takes no more calls. */
  get isSpent(): boolean {
    return this.#isClosed || this.#dial.connection?.isLeaving === true
  }

  /** Closes the channel once all written bytes are sent. Its calls must have ended. Idempotent. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    if (this.#dial.connection === undefined) this.#dial.cut()
    else this.#dial.connection.leave()
  }

  /** Closes at once; open calls are not told. Idempotent. */
  cut(): void {
    this.#isClosed = true
    this.#dial.cut()
  }

  // ---- used by calls

  fieldsOf(path: string): readonly PreparedField[] {
    let fields = this.#paths.get(path)
    if (fields === undefined)
      this.#paths.set(path, (fields = [new PreparedField(':path', path, true), ...this.#fields]))
    return fields
  }

  /** Starts `call`, or queues it until the connection can take it. Must not be called once `isSpent` is true. */
  add(call: QueuedCall): void {
    this.#calls.add(call)
    const { connection } = this.#dial
    if (this.#waiting.size === 0 && connection?.hasRoom === true) return call.begin(connection)
    this.#waiting.add(call)
    this.onChanged()
  }

  delete(call: QueuedCall): void {
    this.#calls.delete(call)
    this.#waiting.delete(call)
  }

  // ---- called by the dial

  onChanged(): void {
    const { connection } = this.#dial
    if (connection === undefined || this.#waiting.size === 0) return
    for (const call of this.#waiting) {
      if (connection.isLeaving) call.finish({ code: Code.unavailable, message: 'Connection dropped' })
      else if (connection.hasRoom) {
        this.#waiting.delete(call)
        call.begin(connection)
      } else return
    }
  }

  onLost(reason: string, cause?: DialCause): void {
    this.#isClosed = true
    this.failure ??= reason
    this.cause ??= cause
    for (const call of this.#calls) call.finish({ code: Code.unavailable, message: reason })
  }
}
