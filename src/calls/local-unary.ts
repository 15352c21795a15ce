// Unary call from inside the process.

import type { AnswerWatcher, CancelCause, Clock, Status } from '../env/index.js'
import type { UnaryEndpoint } from './endpoint.js'
import type { InvokedUnary, Invoker } from './invoker.js'
import { CallFailed, LocalCall, type LocalCallOptions, OK } from './local-call.js'

/** Receives the result once, possibly before `start` returns. */
export interface Outcome {
  /** The receiver owns `response`. */
  resolve(response: unknown): void
  /** Called in place of `resolve` for responses that are too long to copy; `response` is frozen. */
  resolveLong?(response: unknown): void
  reject(failure: CallFailed): void
}

export class LocalUnary extends LocalCall implements InvokedUnary {
  /** Set by the invoker. */
  watcher: AnswerWatcher | undefined = undefined
  readonly #invoker: Invoker
  readonly #endpoint: UnaryEndpoint
  readonly #outcome: Outcome
  #request: unknown = undefined
  #cancelListener: ((cause: CancelCause) => void) | undefined = undefined

  constructor(invoker: Invoker, endpoint: UnaryEndpoint, clock: Clock, options: LocalCallOptions, outcome: Outcome) {
    super(clock, options)
    this.#invoker = invoker
    this.#endpoint = endpoint
    this.#outcome = outcome
  }

  get canceled(): boolean {
    return this.isEnded
  }

  /**
   * Call it once. Takes ownership of `request`. `sizeBytes`: size in which the client sent it, if there is a client.
   */
  start(request: unknown, sizeBytes = 0): void {
    if (!this.follow()) return
    this.#request = request
    this.#invoker.invoke(this.#endpoint, request, sizeBytes, this)
  }

  respond(message: unknown): void {
    if (this.settle()) {
      const { response } = this.#endpoint.method
      const pieces = this.#outcome.resolveLong === undefined ? undefined : response.pieces?.(message)
      // Services answer with views of reused memory and in forms made for encoding. The copy has neither.
      const bytes = pieces === undefined ? response.encode(message) : undefined
      this.#invoker.sent(this.#endpoint, bytes?.length ?? sizeOf(pieces))
      this.#invoker.ended(this.#endpoint, this, OK)
      if (bytes === undefined) this.#outcome.resolveLong?.(message)
      else this.#outcome.resolve(response.decode(bytes, 0, bytes.length))
    }
    this.#invoker.answered(this, message, undefined)
  }

  fail(status: Status): void {
    this.#finish(status)
    this.#invoker.answered(this, undefined, status)
  }

  onCancel(listener: (cause: CancelCause) => void): void {
    this.#cancelListener = listener
  }

  override cut(cause: CancelCause, status: Status): void {
    if (this.#finish(status)) this.#cancelListener?.(cause)
  }

  decodeRequest(): unknown {
    return this.#request
  }

  #finish(status: Status): boolean {
    if (!this.settle()) return false
    this.#invoker.ended(this.#endpoint, this, status)
    this.#outcome.reject(new CallFailed(status))
    return true
  }
}

const sizeOf = (pieces: readonly Uint8Array[] = []): number => pieces.reduce((size, { length }) => size + length, 0)
