// Metrics of gRPC calls. All methods with all codes exist from the start, since dashboards and alerts divide by them.

import { type CallObserver, Code, type Method, type MethodInfo } from '../../env/index.ts'
import type { Counter, Histogram } from '../../env/index.ts'
import type { MetricsRegistry } from './metrics-registry.ts'
import { ETCD_SERVICES, healthpb } from '../../proto/index.ts'

/** Go's names of the codes, by number. */
const CODE_NAMES = Object.keys(Code).map((name) =>
  name === 'ok' ? 'OK' : name.charAt(0).toUpperCase() + name.slice(1),
)

/** Defaults of Go's client library. */
const HANDLING_BUCKETS = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10]

/** Metrics of one method, looked up once. */
interface MethodCells {
  readonly started: Counter
  readonly received: Counter
  readonly sent: Counter
  readonly handled: readonly Counter[]
  /** Handling time; only with extensive metrics. */
  readonly seconds: Histogram | undefined
}

const LABELS = ['grpc_type', 'grpc_service', 'grpc_method'] as const

export class GrpcMetrics implements CallObserver {
  readonly #registry: MetricsRegistry
  readonly #extensive: boolean
  /** Metrics of each method, by `service/method`. */
  readonly #byName = new Map<string, MethodCells>()
  /** Cache of `#byName` by `MethodInfo` object, of which the server creates one for each method. */
  readonly #known = new Map<MethodInfo, MethodCells>()
  readonly #receivedBytes: Counter
  readonly #sentBytes: Counter

  /** The series of `methods` are created now, with the value 0. Those of other methods appear at their first call. */
  constructor(registry: MetricsRegistry, methods: readonly MethodInfo[], extensive: boolean) {
    this.#registry = registry
    this.#extensive = extensive
    this.#receivedBytes = registry.counter('etcd_network_client_grpc_received_bytes_total', '')
    this.#sentBytes = registry.counter('etcd_network_client_grpc_sent_bytes_total', '')
    for (const info of methods) this.#create(info)
  }

  started(method: MethodInfo): void {
    this.#cells(method).started.inc()
  }

  received(method: MethodInfo, sizeBytes: number): void {
    this.#cells(method).received.inc()
    this.#receivedBytes.inc(sizeBytes)
  }

  sent(method: MethodInfo, sizeBytes: number): void {
    this.#cells(method).sent.inc()
    this.#sentBytes.inc(sizeBytes)
  }

  handled(method: MethodInfo, code: Code, seconds: number): void {
    const cells = this.#cells(method)
    ;(cells.handled[code] ?? cells.handled[Code.unknown])?.inc()
    cells.seconds?.observe(seconds)
  }

  #cells(info: MethodInfo): MethodCells {
    return this.#known.get(info) ?? this.#meet(info)
  }

  #meet(info: MethodInfo): MethodCells {
    const cells = this.#byName.get(`${info.service}/${info.method}`) ?? this.#create(info)
    this.#known.set(info, cells)
    return cells
  }

  #create({ service, method, kind }: MethodInfo): MethodCells {
    const registry = this.#registry
    const labels = [kind, service, method]
    const handled = registry.counters('grpc_server_handled_total', 'Calls ended, by code.', [...LABELS, 'grpc_code'])
    const seconds = 'Time to handle a call.'
    const cells: MethodCells = {
      started: registry.counters('grpc_server_started_total', 'Calls started.', LABELS)(...labels),
      received: registry.counters('grpc_server_msg_received_total', 'Messages received.', LABELS)(...labels),
      sent: registry.counters('grpc_server_msg_sent_total', 'Messages sent.', LABELS)(...labels),
      handled: CODE_NAMES.map((code) => handled(...labels, code)),
      seconds: this.#extensive
        ? registry.histograms('grpc_server_handling_seconds', seconds, HANDLING_BUCKETS, LABELS)(...labels)
        : undefined,
    }
    this.#byName.set(`${service}/${method}`, cells)
    return cells
  }
}

/** Methods whose metrics etcd exports from its start, before any call. */
export const STANDARD_METHODS: readonly MethodInfo[] = [...ETCD_SERVICES, healthpb.HealthService].flatMap(
  ({ name: service, methods }) =>
    Object.values<Pick<Method, 'name' | 'kind'>>(methods).map(({ name: method, kind }) => ({ service, method, kind })),
)
