// Invokes the service of a JSON call through the `Invoker`, and converts its responses to text.

import {
  CANCELED,
  type Endpoint,
  type Invoker,
  type LargeReceiver,
  type LocalCallOptions,
  LocalStream,
  LocalUnary,
  isUnary,
} from '../invoker/index.js'
import { type Clock, Code } from '../../env/index.js'
import { type GatewayRoute, escapeHtml } from '../../proto/json/index.js'
import { type ErrorForm, failureJson, streamFailureJson } from './failures.js'
import type { Outlet } from './outlet.js'

export interface InvocationSetup {
  readonly invoker: Invoker
  readonly clock: Clock
  readonly route: GatewayRoute
  readonly endpoint: Endpoint
  readonly options: LocalCallOptions
  readonly outlet: Outlet
  readonly errorForm: ErrorForm
  /** Called when the client stops reading. No response follows until `resume`. */
  readonly onBlocked: () => void
}

export interface Invocation {
  /** `sizeBytes` is the size in gRPC's encoding. */
  request(message: unknown, sizeBytes: number): void
  /** Called when the client sends no more requests. */
  halfClose(): void
  resume(): void
  /** Called when the client has disconnected. Idempotent. */
  cancel(): void
  /** Ends the call and sends `status` to the client. Idempotent. */
  cut: LocalStream['cut']
}

/** Opens a stream at once; a unary call begins with its request. */
export function startInvocation(setup: InvocationSetup): Invocation {
  const { invoker, endpoint, clock, options, route, outlet, errorForm, onBlocked } = setup
  if (isUnary(endpoint)) {
    const sendPart = (json: string): void => {
      if (outlet.part(json, false)) return
      call.pause()
      onBlocked()
    }
    const call: LocalUnary = new LocalUnary(invoker, endpoint, clock, options, {
      resolve: (response) => outlet.respond(route.response.toJson(response)),
      receiveLarge: () => jsonReceiver(route, (json, isLast) => (isLast ? outlet.respond(json) : sendPart(json))),
      reject: ({ status }) => outlet.fail(status, failureJson(status, errorForm)),
    })
    return {
      request: (message, sizeBytes) => call.start(message, sizeBytes),
      halfClose: noop,
      resume: () => call.resume(),
      cancel: () => call.cut('canceled', CANCELED),
      cut: (cause, status) => call.cut(cause, status),
    }
  }
  const sendResult = (json: string, isLast: boolean, isFirst: boolean): void => {
    const text = (isFirst ? '{"result":' : '') + escapeHtml(json)
    if (isLast ? outlet.message(`${text}}`) : outlet.part(text, true)) return
    stream.pause()
    onBlocked()
  }
  const stream: LocalStream = new LocalStream(invoker, endpoint, clock, options, {
    onMessage: (message) => sendResult(route.response.toJson(message), true, true),
    receiveLarge: () => jsonReceiver(route, sendResult),
    onEnd: (status) => {
      if (status.code === Code.ok) outlet.end()
      else outlet.fail(status, streamFailureJson(status, errorForm))
    },
  })
  stream.open()
  return stream
}

/** Converts a large response to text, and passes it to `send` after each slice. */
function jsonReceiver(
  route: GatewayRoute,
  send: (json: string, isLast: boolean, isFirst: boolean) => void,
): LargeReceiver {
  const writer = route.response.partWriter()
  let isFirst = true
  return {
    onFields: (fields) => writer.onFields(fields),
    onEnter: (name) => writer.onEnter(name),
    onLeave: () => writer.onLeave(),
    onSliceEnd: () => {
      const json = writer.take()
      if (json === '') return
      send(json, false, isFirst)
      isFirst = false
    },
    onComplete: () => {
      writer.onLeave()
      send(writer.take(), true, isFirst)
    },
  }
}

const noop = (): void => undefined
