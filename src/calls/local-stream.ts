// Stream from inside the process. Messages reach the receiver after the service's callback has returned, so that
// neither side runs within the other's call.
//
// Back-pressure: while a receiver pauses, messages wait here in encoded form. Above `HIGH_WATER_BYTES` the service is
// told to stop, and to continue when all of them were taken.

import { RingQueue } from '../base/index.js'
import type { CancelCause, Clock, Status, StreamHandler } from '../env/index.js'
import type { StreamEndpoint } from './endpoint.js'
import type { InvokedStream, Invoker } from './invoker.js'
import { CANCELED, LocalCall, type LocalCallOptions, OK } from './local-call.js'

/** The same as for a connection. */
const HIGH_WATER_BYTES = 1024 * 1024

export interface StreamReceiver<Res> {
  /** Called in order; the receiver owns the message. */
  onMessage(message: Res): void
  /**
   * Called once after the last message, unless the receiver itself canceled the stream. `code` is 0 for a successful
   * end.
   */
  onEnd(status: Status): void
}

/** Client side of a stream. */
export interface LocalRequests<Req> {
  /** Takes ownership of `message`. */
  request(message: Req): void
  /** Ends the requests; responses continue. */
  halfClose(): void
  /** Stops the delivery until `resume`. */
  pause(): void
  resume(): void
  /** Ends the stream without any further event, `onEnd` included. Idempotent. */
  cancel(): void
}

export class LocalStream extends LocalCall implements InvokedStream, LocalRequests<unknown> {
  readonly #invoker: Invoker
  readonly #endpoint: StreamEndpoint
  readonly #clock: Clock
  /** Undefined after the end of the delivery. */
  #receiver: StreamReceiver<unknown> | undefined
  readonly #waiting = new RingQueue<Uint8Array>(4)
  #handler: StreamHandler<unknown> | undefined
  #bufferedBytes = 0
  #isPaused = false
  #isDue = false
  /** `send` has returned false. */
  #isBlocked = false
  /** Status of the ended stream; reported after the waiting messages. */
  #end: Status | undefined

  constructor(
    invoker: Invoker,
    endpoint: StreamEndpoint,
    clock: Clock,
    options: LocalCallOptions,
    receiver: StreamReceiver<unknown>,
  ) {
    super(clock, options)
    this.#invoker = invoker
    this.#endpoint = endpoint
    this.#clock = clock
    this.#receiver = receiver
  }

  get bufferedBytes(): number {
    return this.#bufferedBytes
  }

  /** Call it once. */
  open(): void {
    if (!this.follow()) return
    const handler = this.#invoker.open(this.#endpoint, this)
    if (!this.isEnded) this.#handler = handler
  }

  /** `sizeBytes`: size in which the client sent the message, if there is a client. */
  request(message: unknown, sizeBytes = 0): void {
    if (this.isEnded) return
    this.#invoker.received(this.#endpoint, sizeBytes)
    this.#handler?.onMessage(message)
  }

  send(message: unknown): boolean {
    if (this.isEnded) return true
    const bytes = this.#endpoint.method.response.encode(message)
    this.#invoker.sent(this.#endpoint, bytes.length)
    this.#waiting.push(bytes)
    this.#bufferedBytes += bytes.length
    this.#schedule()
    this.#isBlocked ||= this.#bufferedBytes > HIGH_WATER_BYTES
    return !this.#isBlocked
  }

  end(): void {
    this.#finish(OK)
  }

  fail(status: Status): void {
    this.#finish(status)
  }

  abort(status: Status): void {
    this.cut('canceled', status)
  }

  override cut(cause: CancelCause, status: Status): void {
    const handler = this.#handler
    if (this.#finish(status)) handler?.onCancel(cause)
  }

  halfClose(): void {
    this.#handler?.onHalfClose()
  }

  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#schedule()
  }

  cancel(): void {
    this.#receiver = undefined
    this.#waiting.clear()
    this.cut('canceled', CANCELED)
  }

  #finish(status: Status): boolean {
    if (!this.settle()) return false
    this.#handler = undefined
    this.#end = status
    this.#invoker.closed(this.#endpoint, this, status)
    this.#schedule()
    return true
  }

  #schedule(): void {
    if (this.#isDue || this.#isPaused) return
    this.#isDue = true
    this.#clock.afterCallback(this.#deliver)
  }

  readonly #deliver = (): void => {
    this.#isDue = false
    const { response } = this.#endpoint.method
    while (!this.#isPaused) {
      const bytes = this.#waiting.shift()
      if (bytes === undefined) break
      this.#bufferedBytes -= bytes.length
      this.#receiver?.onMessage(response.decode(bytes, 0, bytes.length))
    }
    if (this.#isPaused) return
    if (this.#end !== undefined) {
      const status = this.#end
      this.#end = undefined
      this.#receiver?.onEnd(status)
    } else if (this.#isBlocked) {
      this.#isBlocked = false
      this.#handler?.onDrain()
    }
  }
}
