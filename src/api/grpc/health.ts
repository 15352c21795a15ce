// grpc.health.v1.Health: whether this server serves requests. Independent of quorum and alarms (as in etcd).

import {
  type CancelCause,
  Code,
  type Service,
  type Status,
  type StreamCall,
  type StreamHandler,
  streamMethod,
  unaryMethod,
} from '../../env/index.ts'
import { healthpb, messageOf } from '../../proto/index.ts'

const { HealthCheckResponse, HealthListResponse, HealthService, ServingStatus, StatusesEntry } = healthpb

const UNKNOWN_SERVICE: Status = Object.freeze({ code: Code.notFound, message: 'unknown service' })

/** Serving status and its watchers. Only the whole server (service name "") has a status, single services do not. */
export class HealthState {
  readonly #watchers = new Set<HealthWatch>()
  #serving = true

  get serving(): boolean {
    return this.#serving
  }

  get watcherCount(): number {
    return this.#watchers.size
  }

  set(serving: boolean): void {
    if (serving === this.#serving) return
    this.#serving = serving
    for (const watcher of this.#watchers) watcher.tell()
  }

  add(watcher: HealthWatch): void {
    this.#watchers.add(watcher)
  }

  delete(watcher: HealthWatch): void {
    this.#watchers.delete(watcher)
  }
}

export function healthService(state: HealthState): Service {
  const { methods } = HealthService
  return {
    name: HealthService.name,
    methods: [
      unaryMethod({
        ...methods.check,
        isPublic: true,
        handle: ({ service }, call) =>
          service === '' ? call.respond(healthResponse(statusOf(state))) : call.fail(UNKNOWN_SERVICE),
      }),
      unaryMethod({
        ...methods.list,
        isPublic: true,
        handle: (_request, call) => {
          const entry = messageOf(StatusesEntry, { value: healthResponse(statusOf(state)) })
          call.respond(messageOf(HealthListResponse, { statuses: [entry] }))
        },
      }),
      streamMethod({ ...methods.watch, endless: true, isPublic: true, open: (call) => new HealthWatch(state, call) }),
    ],
  }
}

class HealthWatch implements StreamHandler<healthpb.HealthCheckRequest> {
  readonly #state: HealthState
  readonly #call: StreamCall<healthpb.HealthCheckResponse>
  /** The last status sent to the client. */
  #told = -1

  constructor(state: HealthState, call: StreamCall<healthpb.HealthCheckResponse>) {
    this.#state = state
    this.#call = call
  }

  onMessage({ service }: healthpb.HealthCheckRequest): void {
    if (service === '') {
      this.#state.add(this)
      this.tell()
    } else this.#call.send(healthResponse(ServingStatus.SERVICE_UNKNOWN)) // the service may appear later
  }

  onHalfClose(): void {
    // The only request has already arrived.
  }

  onCancel(_cause: CancelCause): void {
    this.#state.delete(this)
  }

  onDrain(): void {
    this.tell()
  }

  /** Sends the status if it has changed. A client that has stopped reading gets only the newest status, later. */
  tell(): void {
    const status = statusOf(this.#state)
    if (status === this.#told || this.#call.bufferedBytes > BUFFERED_MAX_BYTES) return
    this.#told = status
    this.#call.send(healthResponse(status))
  }
}

const BUFFERED_MAX_BYTES = 4096

const statusOf = (state: HealthState): healthpb.ServingStatus =>
  state.serving ? ServingStatus.SERVING : ServingStatus.NOT_SERVING

const healthResponse = (status: healthpb.ServingStatus): healthpb.HealthCheckResponse =>
  messageOf(HealthCheckResponse, { status })
