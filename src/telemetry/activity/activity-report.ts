// Builds the response of Inspect.Activity from the sample of calls, the watchers, the memory and the limits.

import { type Key, TopList, bytesOfKey, prefixAtDepth } from '../../base/index.ts'
import type { Steps, StreamLag } from '../../core/mvcc/index.ts'
import type { Clock } from '../../env/index.ts'
import { messageOf, quoratepb } from '../../proto/index.ts'
import { type ClientName, KEY_BYTES_MAX, clientNameOf } from './call-facts.ts'
import type { CallSamples, CallSample } from './call-samples.ts'

const { ActivityOrder } = quoratepb
/** An estimate from fewer samples is hidden, since a key sampled once is rarely hot. Exact counts are always shown. */
const SAMPLES_MIN = 3

export interface ActivityParts {
  readonly clock: Clock
  readonly samples: CallSamples
  readonly lagSteps: (visit: (stream: StreamLag) => void) => Steps<void>
  readonly memory: () => quoratepb.MemoryHolder[]
  readonly limits: () => quoratepb.LimitState[]
}

/** Returns a function that builds the response, without its header, for a validated request. */
export const activityReporter = (parts: ActivityParts) =>
  function* (request: quoratepb.ActivityRequest): Steps<quoratepb.ActivityResponse> {
    const response = new quoratepb.ActivityResponse()
    yield* addLoads(response, parts.samples, request)
    yield* addWatchers(response, parts.lagSteps, request.limit)
    const nowMs = parts.clock.monotonicMs()
    response.slowest = parts.samples
      .slowest()
      .slice(0, request.limit)
      .map(({ client, method, subject, bytes, tookMs, endedMs, failed }) => {
        const times = { microseconds: Math.round(tookMs * 1000), ageMs: Math.round(nowMs - endedMs) }
        const key = bytesOfKey(subject.key)
        return messageOf(quoratepb.SlowCall, { client, method, key, bytes, failed, ...times })
      })
    response.memory = parts.memory()
    response.limits = parts.limits()
    return response
  }

/** Estimated load of a client, a prefix or a key. */
class Sum {
  readonly key: Key
  readonly client: ClientName | undefined
  calls = 0
  bytes = 0
  tookMs = 0
  failed = 0
  samples = 0
  isExact = true

  constructor(key: Key, client?: ClientName) {
    this.key = key
    this.client = client
  }

  add({ calls, bytes, tookMs, failed }: CallSample, weight: number): void {
    this.calls += weight * calls
    this.bytes += weight * bytes
    this.tookMs += weight * tookMs
    if (failed) this.failed += weight
    this.samples++
    this.isExact &&= weight === 1
  }

  message(key = this.key): quoratepb.Load {
    return messageOf(quoratepb.Load, {
      client: this.client,
      key: bytesOfKey(key),
      calls: Math.round(this.calls),
      bytes: Math.round(this.bytes),
      microseconds: Math.round(this.tookMs * 1000),
      failed: Math.round(this.failed),
    })
  }
}

class Sums extends Map<string, Sum> {
  of(id: string, key: Key, client?: ClientName): Sum {
    let sum = this.get(id)
    if (sum === undefined) this.set(id, (sum = new Sum(key, client)))
    return sum
  }

  top(limit: number, order: number): readonly Sum[] {
    const field = order === ActivityOrder.BYTES ? 'bytes' : order === ActivityOrder.TIME ? 'tookMs' : 'calls'
    const top = new TopList<Sum>(limit, (a, b) => b[field] - a[field] || b.bytes - a.bytes)
    for (const sum of this.values()) if (sum.isExact || sum.samples >= SAMPLES_MIN) top.add(sum)
    return top.items
  }
}

const idOf = ({ user, certificate, address, agent }: ClientName): string =>
  JSON.stringify([user, certificate, address, agent])

function* addLoads(
  response: quoratepb.ActivityResponse,
  samples: CallSamples,
  { depth, limit, order }: quoratepb.ActivityRequest,
): Steps<void> {
  const { lengthMs, periods } = samples.window()
  const total = new Sum('' as Key)
  const [clients, prefixes, keys] = [new Sums(), new Sums(), new Sums()]
  const prefixesOfClients = new Map<Sum, Sums>()
  for (const period of periods) {
    for (const [sample, weight] of period) {
      const { key, isSingle } = sample.subject
      const client = clients.of(idOf(sample.client), '' as Key, sample.client)
      total.add(sample, weight)
      client.add(sample, weight)
      if (key === '') continue
      const prefix = prefixAtDepth(key, depth)
      prefixes.of(prefix, prefix).add(sample, weight)
      if (isSingle) keys.of(key, key).add(sample, weight)
      if (!prefixesOfClients.has(client)) prefixesOfClients.set(client, new Sums())
      prefixesOfClients.get(client)!.of(prefix, prefix).add(sample, weight)
    }
    yield
  }
  response.windowMs = Math.ceil(lengthMs)
  response.total = total.message()
  response.clients = clients
    .top(limit, order)
    .map((client) => client.message(prefixesOfClients.get(client)?.top(1, order)[0]?.key))
  response.prefixes = prefixes.top(limit, order).map((sum) => sum.message())
  response.keys = keys.top(limit, order).map((sum) => sum.message())
}

function* addWatchers(
  response: quoratepb.ActivityResponse,
  lagSteps: ActivityParts['lagSteps'],
  limit: number,
): Steps<void> {
  const top = new TopList<StreamLag & { readonly bufferedBytes: number }>(
    limit,
    (a, b) => b.lag - a.lag || b.bufferedBytes - a.bufferedBytes || b.watchers - a.watchers,
  )
  yield* lagSteps((stream) => {
    response.watchers += stream.watchers
    top.add({ ...stream, bufferedBytes: stream.sink.bufferedBytes })
  })
  response.watchStreams = top.items.map(({ sink: { owner }, key, watchers, lag, bufferedBytes }) => {
    const client = owner && clientNameOf(owner.call, owner.caller)
    const shown = bytesOfKey(key.slice(0, KEY_BYTES_MAX) as Key)
    return messageOf(quoratepb.WatchStream, { client, key: shown, watchers, lag, bufferedBytes })
  })
}
