// Durations of requests through the log, by kind, from the proposal to the result on this member. As in etcd a request
// has failed only when consensus never accepted it; a refusal by the state machine counts as a success.

import { type Clock, type Histogram, type LabelledMetrics, exponentialBuckets } from '../../env/index.ts'
import { type etcdserverpb, requestBodyField } from '../../proto/index.ts'

/** Durations of one kind of request. */
export class KindDurations {
  readonly #create: (success: boolean) => Histogram
  #succeeded: Histogram | undefined
  #failed: Histogram | undefined

  constructor(create: (success: boolean) => Histogram) {
    this.#create = create
  }

  /** Records a duration. The histograms for successes and for failures are each created at their first use. */
  observe(success: boolean, seconds: number): void {
    if (success) (this.#succeeded ??= this.#create(true)).observe(seconds)
    else (this.#failed ??= this.#create(false)).observe(seconds)
  }
}

/** Durations of ranges, without the read barrier. */
export class RangeDurations {
  readonly #clock: Clock
  readonly #durations: KindDurations
  #lastBeganMs = 0

  constructor(metrics: LabelledMetrics, clock: Clock) {
    this.#clock = clock
    const histograms = metrics.histograms(
      'etcd_server_range_duration_seconds',
      'Time to read a range.',
      exponentialBuckets(0.0001, 2, 20),
      ['success'],
    )
    this.#durations = new KindDurations((success) => histograms(String(success)))
  }

  /** Monotonic start time of the range or read-only transaction that ended last. */
  get lastBeganMs(): number {
    return this.#lastBeganMs
  }

  /** Returns the start time to pass to `end`. */
  begin(): number {
    return this.#clock.monotonicMs()
  }

  noteBegan(startedMs: number): void {
    this.#lastBeganMs = startedMs
  }

  end(startedMs: number, success: boolean): void {
    this.#lastBeganMs = startedMs
    this.#durations.observe(success, (this.#clock.monotonicMs() - startedMs) / 1000)
  }
}

export class RequestDurations {
  readonly #kinds = new Map<string, KindDurations>()
  readonly #histograms: (...labels: string[]) => Histogram

  constructor(metrics: LabelledMetrics) {
    this.#histograms = metrics.histograms(
      'etcd_server_request_duration_seconds',
      'Time to answer a request.',
      exponentialBuckets(0.001, 2, 14),
      ['type', 'success'],
    )
  }

  of(request: etcdserverpb.InternalRaftRequest): KindDurations {
    return this.ofKind(requestTypeLabel(request))
  }

  /**
   * Returns the durations with the label `name`: a result of `requestTypeLabel`, or `Range` or `ReadonlyTxn` for reads.
   */
  ofKind(name: string): KindDurations {
    let kind = this.#kinds.get(name)
    if (kind === undefined) {
      kind = new KindDurations((success) => this.#histograms(name, String(success)))
      this.#kinds.set(name, kind)
    }
    return kind
  }
}

/** Returns the name under which etcd counts a request: that of its only set field, such as `Put`. */
export function requestTypeLabel(request: etcdserverpb.InternalRaftRequest): string {
  // Test the most frequent kinds first, to avoid the search through all fields.
  if (request.put !== undefined) return 'Put'
  if (request.txn !== undefined) return 'Txn'
  if (request.leaseGrant !== undefined) return 'LeaseGrant'
  if (request.leaseRevoke !== undefined) return 'LeaseRevoke'
  const [name] = requestBodyField(request) ?? ['unknown']
  return name.charAt(0).toUpperCase() + name.slice(1)
}
