// Wraps services to trace their calls. A server without tracing uses the plain services, so that its calls have no
// overhead.

import type { Caller, Method, Service, StreamMethod, UnaryMethod } from '../../env/index.js'
import { requestKindOf } from '../../proto/index.js'
import { TracedStream, TracedUnary } from './traced-call.js'
import type { Tracer } from './tracer.js'

export const tracedServices = (services: readonly Service[], tracer: Tracer): Service[] =>
  services.map(({ name, methods }) => ({ name, methods: methods.map((method) => traced(method, name, tracer)) }))

function traced(method: Method, service: string, tracer: Tracer): Method {
  const name = `${service}/${method.name}`
  return method.kind === 'unary' ? tracedUnary(method, name, tracer) : tracedStream(method, name, tracer)
}

function tracedUnary(
  method: UnaryMethod<unknown, unknown>,
  name: string,
  tracer: Tracer,
): UnaryMethod<unknown, unknown> {
  return {
    ...method,
    handle: (request, call, caller: Caller) => {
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

function tracedStream(
  method: StreamMethod<unknown, unknown>,
  name: string,
  tracer: Tracer,
): StreamMethod<unknown, unknown> {
  return {
    ...method,
    open: (call, caller: Caller) => {
      const span = tracer.startCall(name, call.metadata)
      if (span === undefined) return method.open(call, caller)
      const tracedCall = new TracedStream(call, tracer, [span])
      return tracedCall.watched(method.open(tracedCall, caller))
    },
  }
}
