// Measures how long each request takes to apply: a histogram, and a log line for each request that was slow or refused.
// It reads the clock once per request, so that it can name the slow one in a batch.

import { formatMs } from '../../base/index.ts'
import {
  type Clock,
  type Histogram,
  type LabelledMetrics,
  type Logger,
  type Status,
  exponentialBuckets,
} from '../../env/index.ts'
import { type ApplyOutcome, type MemberObserver, requestTypeLabel } from '../../member/index.ts'
import {
  raftRequestBody,
  decodeLogEntryRequest,
  errors,
  etcdserverpb,
  proposalText,
  type raftpb,
} from '../../proto/index.ts'
import { responseBytes } from './response-text.ts'

export interface ApplyTimerOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly metrics: LabelledMetrics
  /** `--warning-apply-duration`; logs every request if it is not positive. */
  readonly warningMs: number
  /** Called for each slow request, in addition to the log line. */
  readonly onSlow: () => void
}

/** Texts that etcd logs for these errors, which differ from those that it sends to clients. */
const INNER_TEXTS: ReadonlyMap<Status, string> = new Map<Status, string>([
  [errors.compacted, 'mvcc: required revision has been compacted'],
  [errors.futureRevision, 'mvcc: required revision is a future revision'],
  [errors.leaseNotFound, 'lease not found'],
  [errors.leaseExists, 'lease already exists'],
  [errors.leaseTtlTooLarge, 'too large lease TTL'],
  [errors.noSpace, 'etcdserver: no space'],
])

export class ApplyTimer implements MemberObserver {
  readonly #options: ApplyTimerOptions
  readonly #histograms: (...labels: string[]) => Histogram
  /** Histograms of successful requests, by response class. This saves decoding each request to learn its kind. */
  readonly #bySuccess = new Map<unknown, Histogram>()
  #entries: readonly raftpb.Entry[] = []
  #lastMs = 0
  #beganMs = 0
  #response: unknown = undefined

  constructor(options: ApplyTimerOptions) {
    this.#options = options
    this.#histograms = options.metrics.histograms(
      'etcd_server_apply_duration_seconds',
      'Time to apply a request.',
      exponentialBuckets(0.0001, 2, 20),
      ['version', 'op', 'success'],
    )
  }

  /**
   * Returns the monotonic time at which the apply that produced `response` began. Only the latest apply is remembered,
   * so this is 0 if further entries were applied while the response was being read.
   */
  beganMsOf(response: unknown): number {
    return response === this.#response ? this.#beganMs : 0
  }

  onBatch(entries: readonly raftpb.Entry[]): void {
    this.#entries = entries
    this.#lastMs = this.#options.clock.monotonicMs()
  }

  /** The time since the previous result, or since the start of the batch, belongs to this request. */
  onResult(index: number, outcome: ApplyOutcome): void {
    const nowMs = this.#options.clock.monotonicMs()
    const tookMs = nowMs - this.#lastMs
    this.#beganMs = this.#lastMs
    this.#lastMs = nowMs
    this.#response = outcome.response
    this.#histogramOf(index, outcome).observe(tookMs / 1000)
    if (tookMs > this.#options.warningMs) this.#reportSlow(index, outcome, tookMs)
    if (isFailure(outcome.status)) {
      this.#options.logger.warn('failed to apply request', {
        took: formatMs(tookMs),
        ...this.#textsOf(index, outcome),
      })
    }
  }

  #histogramOf(index: number, { response, status }: ApplyOutcome): Histogram {
    if (response === undefined || status !== undefined) {
      return this.#histograms('v3', requestTypeLabel(this.#requestOf(index)), String(!isFailure(status)))
    }
    let histogram = this.#bySuccess.get(response.constructor)
    if (histogram === undefined) {
      histogram = this.#histograms('v3', requestTypeLabel(this.#requestOf(index)), 'true')
      this.#bySuccess.set(response.constructor, histogram)
    }
    return histogram
  }

  #reportSlow(index: number, outcome: ApplyOutcome, tookMs: number): void {
    const { logger, warningMs, onSlow } = this.#options
    onSlow()
    logger.warn('apply request took too long', {
      took: formatMs(tookMs),
      'expected-duration': formatMs(warningMs),
      prefix: '',
      ...this.#textsOf(index, outcome),
    })
    // Excludes the time spent logging. Otherwise the next request would look slow too, and cause another line.
    this.#lastMs = this.#options.clock.monotonicMs()
  }

  #textsOf(index: number, { response, status }: ApplyOutcome): Readonly<Record<string, string>> {
    const request = this.#requestOf(index)
    return {
      request: proposalText(request),
      response: response === undefined ? '' : `size:${responseBytes(response, raftRequestBody(request))}`,
      ...(status !== undefined && { error: INNER_TEXTS.get(status) ?? status.message }),
    }
  }

  #requestOf(index: number): etcdserverpb.InternalRaftRequest {
    const first = this.#entries[0]?.index ?? 0
    const data = this.#entries[index - first]?.data
    if (data === undefined || data.length === 0) return new etcdserverpb.InternalRaftRequest()
    return decodeLogEntryRequest(data)
  }
}

/** "Already compacted" is no failure: several members may request the same compaction, and only the first succeeds. */
const isFailure = (status: Status | undefined): boolean => status !== undefined && status !== errors.compacted
