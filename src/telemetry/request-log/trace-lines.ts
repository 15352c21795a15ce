// Logs a trace with its steps for each slow KV call, like etcd's pkg/traceutil/trace.go. The steps have etcd's names,
// unless those name a place that does not exist here.

import { formatMs } from '../../base/index.js'
import type { Clock, Logger, Random, WatchedCall } from '../../env/index.js'
import { formatLogTime } from '../../host/index.js'
import type { LongBarrier } from '../../member/index.js'
import { etcdserverpb, pairCount } from '../../proto/index.js'

/** Calls that took longer are traced. */
export const TRACE_MS = 100

export interface TraceLinesOptions {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  /** Time at which applying the request began that made `response`, on the monotonic scale; 0 if unknown. */
  readonly applyBeganMs: (response: unknown) => number
  /** Time at which the range that is being answered began, after its barrier. */
  readonly readBeganMs: () => number
}

type Detail = [name: string, value: string | number | boolean][]

interface Trace {
  readonly operation: string
  readonly detail: Detail
  /** Names of the steps before and after `beganMs`. */
  readonly steps: readonly [before: string, after: string] | undefined
  readonly beganMs: number
}

const WRITTEN = ['process raft request', 'apply the request'] as const
const CONFIRMED = ['read index received', 'applied index is now lower than readState.Index'] as const
const READ = ['agreement among raft nodes before linearized reading', 'range keys'] as const

export class TraceLines {
  readonly #options: TraceLinesOptions

  constructor(options: TraceLinesOptions) {
    this.#options = options
  }

  /** Call it while the response is sent. `response` is undefined if the call failed. */
  write(call: WatchedCall, response: unknown, tookMs: number): void {
    const trace = this.#traceOf(call.decodeRequest(), response)
    if (trace === undefined) return
    this.#log(trace, tookMs, stepsOf(trace, call.startedMs, tookMs))
  }

  /** Logs a read barrier that took long. */
  writeBarrier({ startedMs, confirmedMs, endedMs, index, appliedIndex }: LongBarrier): void {
    const detail: Detail = [
      ['readStateIndex', index],
      ['appliedIndex', appliedIndex],
    ]
    const steps = [stepText(CONFIRMED[0], confirmedMs - startedMs), stepText(CONFIRMED[1], endedMs - confirmedMs)]
    this.#log({ operation: 'linearizableReadLoop', detail }, endedMs - startedMs, steps)
  }

  #log({ operation, detail }: Pick<Trace, 'operation' | 'detail'>, tookMs: number, steps: readonly string[]): void {
    const { clock, random, logger } = this.#options
    const endMs = clock.wallMs()
    logger.info('trace', {
      trace_id: random.below(2 ** 31),
      operation,
      detail: `{${detail.map(([name, value]) => `${name}:${value}; `).join('')}}`,
      duration: formatMs(tookMs),
      start: formatLogTime(endMs - tookMs),
      end: formatLogTime(endMs),
      steps,
      step_count: steps.length,
    })
  }

  #traceOf(request: unknown, response: unknown): Trace | undefined {
    const { applyBeganMs, readBeganMs } = this.#options
    if (request instanceof etcdserverpb.RangeRequest) {
      const detail: Detail = [
        ['range_begin', text(request.key)],
        ['range_end', text(request.rangeEnd)],
      ]
      if (!(response instanceof etcdserverpb.RangeResponse)) {
        return { operation: 'range', detail, steps: undefined, beganMs: 0 }
      }
      detail.push(['response_count', pairCount(response)], revisionOf(response))
      return { operation: 'range', detail, steps: READ, beganMs: readBeganMs() }
    }
    if (request instanceof etcdserverpb.PutRequest && response instanceof etcdserverpb.PutResponse) {
      const detail: Detail = [
        ['key', text(request.key)],
        ['req_size', etcdserverpb.PutRequestCodec.encode(request).length],
        revisionOf(response),
      ]
      return { operation: 'put', detail, steps: WRITTEN, beganMs: applyBeganMs(response) }
    }
    if (request instanceof etcdserverpb.TxnRequest && response instanceof etcdserverpb.TxnResponse) {
      const isReadOnly = [...request.success, ...request.failure].every(
        ({ requestRange }) => requestRange !== undefined,
      )
      const count: Detail[number] = ['number_of_response', response.responses.length]
      const revision = revisionOf(response)
      // Transactions with a put list the revision first.
      const hasPut = response.responses.some(({ responsePut }) => responsePut !== undefined)
      const detail: Detail = [['read_only', isReadOnly], ...(hasPut ? [revision, count] : [count, revision])]
      if (!isReadOnly) return { operation: 'transaction', detail, steps: WRITTEN, beganMs: applyBeganMs(response) }
      return { operation: 'transaction', detail, steps: READ, beganMs: readBeganMs() }
    }
    if (request instanceof etcdserverpb.CompactionRequest && response instanceof etcdserverpb.CompactionResponse) {
      const detail: Detail = [['revision', request.revision], revisionOf(response)]
      // A physical compaction is answered long after it was applied.
      return {
        operation: 'compact',
        detail,
        steps: request.physical ? undefined : WRITTEN,
        beganMs: applyBeganMs(response),
      }
    }
    return undefined
  }
}

/** As in etcd, leaves out short steps: each listed one took more than an even share of the limit. */
function stepsOf({ steps, beganMs }: Trace, startedMs: number, tookMs: number): string[] {
  if (steps === undefined || beganMs < startedMs) return []
  const beforeMs = beganMs - startedMs
  return [beforeMs, tookMs - beforeMs].flatMap((ms, i) =>
    ms > TRACE_MS / (steps.length + 1) ? [stepText(steps[i]!, ms)] : [],
  )
}

const stepText = (name: string, ms: number): string => `'${name}'  (duration: ${formatMs(ms)})`

const decoder = new TextDecoder()
const text = (bytes: Uint8Array): string => decoder.decode(bytes)

const revisionOf = ({
  header,
}: {
  readonly header: etcdserverpb.ResponseHeader | undefined
}): [name: string, value: number] => ['response_revision', header?.revision ?? 0]
