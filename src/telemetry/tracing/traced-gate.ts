import type { CallGate, CallMetadata, GatedStream, MethodInfo, Status } from '../../env/index.js'
import { noteOutcome } from './outcome.js'
import type { Tracer } from './tracer.js'

/** Traces the calls that `gate` refuses, since no service sees them. */
export class TracedGate implements CallGate {
  readonly #gate: CallGate
  readonly #tracer: Tracer

  constructor(gate: CallGate, tracer: Tracer) {
    this.#gate = gate
    this.#tracer = tracer
  }

  unary(method: MethodInfo, request: unknown, metadata: CallMetadata): Status | undefined {
    return this.#noted(method, metadata, this.#gate.unary(method, request, metadata))
  }

  openStream(method: MethodInfo, metadata: CallMetadata, stream: GatedStream): Status | undefined {
    return this.#noted(method, metadata, this.#gate.openStream(method, metadata, stream))
  }

  closeStream(stream: GatedStream): void {
    this.#gate.closeStream(stream)
  }

  #noted({ service, method }: MethodInfo, metadata: CallMetadata, refusal: Status | undefined): Status | undefined {
    if (refusal === undefined) return undefined
    const span = this.#tracer.startCall(`${service}/${method}`, metadata)
    if (span === undefined) return refusal
    noteOutcome(span, refusal)
    this.#tracer.end(span)
    return refusal
  }
}
