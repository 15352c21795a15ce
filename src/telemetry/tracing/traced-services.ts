// Wraps services to trace their calls. A server without tracing uses the plain services, so that its calls have no
// overhead.

import type { CallGate, CallMetadata, Method, MethodInfo, Service, Status } from '../../env/index.ts'
import { requestKindOf } from '../../proto/index.ts'
import { recordSpanStatus } from './outcome.ts'
import { TracedStream, TracedUnary } from './traced-call.ts'
import type { Tracer } from './tracer.ts'

export const tracedServices = (services: readonly Service[], tracer: Tracer): Service[] =>
  services.map(({ name, methods }) => ({ name, methods: methods.map((method) => traced(method, name, tracer)) }))

function traced(method: Method, service: string, tracer: Tracer): Method {
  const name = `${service}/${method.name}`
  if (method.kind === 'unary') {
    return {
      ...method,
      handle: (request, call, caller) => {
        const span = tracer.startCall(name, call.metadata)
        if (span === undefined) return method.handle(request, call, caller)
        const spans = [span]
        const { span: inner, attributes } = requestKindOf(request as object)
        if (inner !== undefined)
          spans.push(tracer.start(inner, span, attributes?.(request as object) ?? [], span.startMs))
        const tracedCall = new TracedUnary(call, tracer, spans)
        tracer.during(spans.at(-1)!, () => method.handle(request, tracedCall, caller))
      },
    }
  }
  return {
    ...method,
    open: (call, caller) => {
      const span = tracer.startCall(name, call.metadata)
      if (span === undefined) return method.open(call, caller)
      const tracedCall = new TracedStream(call, tracer, [span])
      return tracedCall.watched(method.open(tracedCall, caller))
    },
  }
}

/** Traces the calls that `gate` refuses, since no service sees them. */
export function tracedGate(gate: CallGate, tracer: Tracer): CallGate {
  const noted = ({ service, method }: MethodInfo, metadata: CallMetadata, refusal: Status | undefined) => {
    if (refusal === undefined) return undefined
    const span = tracer.startCall(`${service}/${method}`, metadata)
    if (span === undefined) return refusal
    recordSpanStatus(span, refusal)
    tracer.end(span)
    return refusal
  }
  return {
    unary: (method, request, metadata) => noted(method, metadata, gate.unary(method, request, metadata)),
    openStream: (method, metadata, stream) => noted(method, metadata, gate.openStream(method, metadata, stream)),
    closeStream: (stream) => gate.closeStream(stream),
  }
}
