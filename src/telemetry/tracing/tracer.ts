// Decides which traces are sampled and creates their spans. A call that is not sampled costs a look at its metadata and
// a random number.

import type { CallMetadata, Clock, Random } from '../../env/index.ts'
import type { SpanAttribute } from '../../proto/index.ts'
import { Span, type SpanContext, SpanKind } from './span.ts'
import { SpanClock } from './span-clock.ts'
import { TRACEPARENT, parseTraceparent } from './trace-context.ts'

const MILLION = 1_000_000

export interface TracerOptions {
  readonly clock: Clock
  readonly random: Random
  /** Sampling rate of traces that start here. */
  readonly samplesPerMillion: number
  /** Called once for each span when its work has ended. */
  readonly onEnded: (span: Span) => void
}

export class Tracer {
  readonly #options: TracerOptions
  readonly #clock: SpanClock
  #current: SpanContext | undefined

  constructor(options: TracerOptions) {
    this.#options = options
    this.#clock = new SpanClock(options.clock)
  }

  /** The active span, as set by `during`; undefined outside of it. */
  get current(): SpanContext | undefined {
    return this.#current
  }

  now(): number {
    return this.#clock.now()
  }

  /**
   * Starts the span of a call, or returns undefined if it is not sampled. The sampling decision of a client that sends
   * a trace is kept; other calls are chosen at random. `method` is `service/method`, which is also the name of the
   * span, as in otelgrpc.
   */
  startCall(method: string, metadata: CallMetadata): Span | undefined {
    const remote = parseTraceparent(metadata.get(TRACEPARENT))
    const { random, samplesPerMillion } = this.#options
    if (remote === undefined ? random.below(MILLION) >= samplesPerMillion : !remote.isSampled) return undefined
    const traceId = remote?.traceId ?? this.#id(16)
    const attributes: SpanAttribute[] = [
      ['rpc.method', method],
      ['rpc.system.name', 'grpc'],
    ]
    return new Span(traceId, this.#id(8), remote?.spanId, method, SpanKind.server, this.now(), attributes)
  }

  start(name: string, parent: SpanContext, attributes: SpanAttribute[], startMs = this.now()): Span {
    return new Span(parent.traceId, this.#id(8), parent.spanId, name, SpanKind.internal, startMs, attributes)
  }

  end(span: Span, endMs = this.now()): void {
    span.endMs = endMs
    this.#options.onEnded(span)
  }

  /** Runs `work` in `context`: proposals that it makes before it returns belong to that span. */
  during(context: SpanContext, work: () => void): void {
    const outer = this.#current
    this.#current = context
    try {
      work()
    } finally {
      this.#current = outer
    }
  }

  #id(length: 8 | 16): Uint8Array {
    const bytes = new Uint8Array(length)
    const view = new DataView(bytes.buffer)
    // An id of zeros is invalid.
    for (let at = 0; at < length; at += 8) view.setBigUint64(at, this.#options.random.uint64() || 1n)
    return bytes
  }
}
