// Sends spans to a collector in batches, without delaying requests. While the collector is unavailable, one line is
// logged and spans wait in a bounded queue.

import { RingQueue } from '../../base/index.ts'
import { type CallFailure, GrpcChannel, type TypedMethod } from '../../client/index.ts'
import type { Clock, Logger, Timer } from '../../env/index.ts'
import { TRACE_SERVICE, encodeSpans } from './otlp.ts'
import type { SpanAttribute } from '../../proto/index.ts'
import { classifyExportFailure } from './export-failure.ts'
import type { Span } from './span.ts'

export const EXPORT_LIMITS = {
  /** Largest number of waiting spans; newer ones are dropped. */
  queue: 8192,
  /** Largest number of spans in a request. */
  batch: 512,
  /** Longest time that a span waits for its batch to fill. */
  delayMs: 1000,
  /** Pause after a failed request, unless the collector wants a longer one. */
  retryMs: 5000,
  /** Upper limit on the pause that a collector can ask for. */
  retryMaxMs: 300_000,
  /** Timeout of a request. */
  timeoutMs: 10_000,
  /** Time for the last spans when the server stops. */
  closeMs: 1000,
} as const

const SETTINGS = {
  'grpc.service_config_disable_resolution': 1,
  'grpc.enable_retries': 0,
  'grpc.max_reconnect_backoff_ms': EXPORT_LIMITS.retryMs,
  'grpc.max_receive_message_length': 4 * 1024 * 1024,
}

/** The response is not decoded: a collector that rejects some of the spans logs its reasons itself. */
const BYTES = { encode: (bytes: Uint8Array) => bytes, decode: (bytes: Uint8Array) => bytes }
const EXPORT: TypedMethod<Uint8Array, Uint8Array, 'unary'> = {
  name: 'Export',
  kind: 'unary',
  request: BYTES,
  response: BYTES,
}

export interface ExporterOptions {
  /** Host and port, or any other target of gRPC. */
  readonly address: string
  readonly resource: readonly SpanAttribute[]
  readonly scope: { readonly name: string; readonly version: string }
  readonly clock: Clock
  readonly logger: Logger
}

export class SpanExporter {
  readonly #options: ExporterOptions
  readonly #queue = new RingQueue<Span>()
  #channel: GrpcChannel | undefined
  #timer: Timer | undefined
  #sending: Promise<boolean> | undefined
  /** The last request failed temporarily, and spans wait for the next one. */
  #isAway = false
  #retryMs: number = EXPORT_LIMITS.retryMs
  /** Maximum spans per request. It is halved whenever the collector rejects a request as too large. */
  #batchMax: number = EXPORT_LIMITS.batch
  /** The failure has been logged, and no request has succeeded since. */
  #isReported = false
  #closing: Promise<void> | undefined

  constructor(options: ExporterOptions) {
    this.#options = options
  }

  /** Takes ownership of `span`. */
  add(span: Span): void {
    if (this.#queue.length >= EXPORT_LIMITS.queue || this.#closing !== undefined) return
    this.#queue.push(span)
    if (this.#sending !== undefined || this.#isAway) return
    if (this.#queue.length === EXPORT_LIMITS.batch) this.#sendSoon(0)
    else if (this.#timer === undefined) this.#sendSoon(EXPORT_LIMITS.delayMs)
  }

  /** Tries to send the remaining spans for a short time. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    const { clock } = this.#options
    this.#timer?.cancel()
    const { promise: isLate, resolve } = Promise.withResolvers<boolean>()
    const late = clock.after(EXPORT_LIMITS.closeMs, () => resolve(false))
    let isTaken = (await Promise.race([this.#sending, isLate])) ?? true
    while (isTaken && this.#queue.length > 0) isTaken = await Promise.race([this.#send(), isLate])
    late.cancel()
    this.#channel?.close()
  }

  #sendSoon(delayMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.#options.clock.after(delayMs, () => {
      this.#timer = undefined
      void this.#send().then((isTaken) => {
        if (this.#closing !== undefined || this.#queue.length === 0) return
        if (!isTaken) this.#sendSoon(this.#retryMs)
        else this.#sendSoon(this.#queue.length >= this.#batchMax ? 0 : EXPORT_LIMITS.delayMs)
      })
    })
  }

  /**
   * Sends one batch. Resolves with false if the collector is unavailable; the batch is then queued again. Never
   * rejects.
   */
  #send(): Promise<boolean> {
    const batch: Span[] = []
    while (batch.length < this.#batchMax && this.#queue.length > 0) batch.push(this.#queue.shift()!)
    const sending = this.#export(batch).then((error) => {
      this.#sending = undefined
      const refusal = error && classifyExportFailure(error)
      this.#isAway = refusal?.kind === 'later'
      if (refusal?.kind === 'later') {
        this.#retryMs = Math.min(Math.max(refusal.afterMs, EXPORT_LIMITS.retryMs), EXPORT_LIMITS.retryMaxMs)
        this.#putBack(batch)
      } else if (refusal?.kind === 'too large' && batch.length > 1) {
        this.#batchMax = batch.length >> 1
        this.#putBack(batch)
      }
      if (error !== undefined && !this.#isReported) {
        const { logger, address } = this.#options
        logger.warn('failed to send traces to the collector', { address, error: error.details })
      }
      this.#isReported = error !== undefined
      return !this.#isAway
    })
    this.#sending = sending
    return sending
  }

  #putBack(batch: readonly Span[]): void {
    const later = this.#queue.drain()
    for (const span of [...batch, ...later].slice(0, EXPORT_LIMITS.queue)) this.#queue.push(span)
  }

  #export(spans: readonly Span[]): Promise<CallFailure | undefined> {
    const { address, resource, scope, clock } = this.#options
    const endpoint = { target: address, secure: false }
    this.#channel ??= new GrpcChannel({ clock, endpoint, isDirect: true, settings: SETTINGS })
    return this.#channel
      .unary(TRACE_SERVICE, EXPORT, encodeSpans(spans, resource, scope), { timeoutMs: EXPORT_LIMITS.timeoutMs })
      .then(
        () => undefined,
        (error: CallFailure) => error,
      )
  }
}
