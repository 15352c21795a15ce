// Maps the paths of all methods to their handlers.

import { invariant } from '../../base/index.ts'
import type {
  ResponseWatcher,
  Method,
  MethodInfo,
  RequestWatcher,
  Service,
  StreamMethod,
  UnaryMethod,
} from '../../env/index.ts'

interface EndpointOf<M extends Method> {
  readonly method: M
  readonly info: MethodInfo
  /** Whether the method is served without identifying its caller. */
  readonly isPublic: boolean
  /** Returns the observer that is told how `request` was answered. It may return the same object for many calls. */
  readonly watch: ((request: unknown) => ResponseWatcher) | undefined
}

export type UnaryEndpoint = EndpointOf<UnaryMethod<unknown, unknown>>
export type StreamEndpoint = EndpointOf<StreamMethod<unknown, unknown>>
export type Endpoint = UnaryEndpoint | StreamEndpoint

export const isUnary = (endpoint: Endpoint): endpoint is UnaryEndpoint => endpoint.method.kind === 'unary'

/** Returns the methods of all `services` by their gRPC path, `/service/method`. */
export function endpointsByPath(
  services: readonly Service[],
  requests: RequestWatcher | undefined,
): ReadonlyMap<string, Endpoint> {
  const endpoints = new Map<string, Endpoint>()
  for (const service of services) {
    for (const method of service.methods) {
      const path = `/${service.name}/${method.name}`
      const info: MethodInfo = Object.freeze({ service: service.name, method: method.name, kind: method.kind })
      invariant(!endpoints.has(path), '% is registered twice', path)
      const isPublic = method.isPublic === true
      if (method.kind === 'unary') endpoints.set(path, { method, info, isPublic, watch: requests?.watch(info) })
      else endpoints.set(path, { method, info, isPublic, watch: undefined })
    }
  }
  return endpoints
}
