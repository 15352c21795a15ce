// Adds up the activity of the members. The result is what `quorate top -w json` prints.

import type { quoratepb } from '../../../proto/index.ts'
import { sanitizeForTerminal } from '../common/format.ts'
import { printableKey } from './text.ts'

/** Values of `--sort`. The position of each is its number in `quoratepb.ActivityOrder`. */
export const TOP_SORT_ORDERS = ['calls', 'bytes', 'time'] as const
export type TopSortOrder = (typeof TOP_SORT_ORDERS)[number]

export interface MemberActivity {
  readonly name: string
  readonly activity?: quoratepb.ActivityResponse
  /** Reason why there is no activity. */
  readonly problem: string
}

export type ShownClient = Readonly<quoratepb.ClientIdentity>

/** Load per second. `secondsPerSecond` is the time spent in calls, which equals the mean number of calls in flight. */
export interface Rates {
  callsPerSecond: number
  bytesPerSecond: number
  secondsPerSecond: number
  failedPerSecond: number
}

export type ClusterActivity = ReturnType<typeof mergeActivity>

const FIELDS = { calls: 'callsPerSecond', bytes: 'bytesPerSecond', time: 'secondsPerSecond' } as const

export function mergeActivity(members: readonly MemberActivity[], order: TopSortOrder, limit: number) {
  const known = members.flatMap(({ name, activity }) => (activity === undefined ? [] : [{ member: name, activity }]))
  const sums = (loads: (activity: quoratepb.ActivityResponse) => readonly quoratepb.Load[]) =>
    sumLoads(
      known.flatMap(({ activity }) => loads(activity).map((load) => [load, ratesOf(load, activity.windowMs)] as const)),
      FIELDS[order],
    ).slice(0, limit)
  const slowest = known.flatMap(({ member, activity }) =>
    activity.slowest.map(({ client, method, key, bytes, microseconds, ageMs, failed }) => {
      const call = {
        method,
        key: printableKey(key),
        bytes,
        seconds: microseconds / 1e6,
        ageSeconds: ageMs / 1000,
        failed,
      }
      return { member, client: clientOf(client), ...call }
    }),
  )
  const watchStreams = known.flatMap(({ member, activity }) =>
    activity.watchStreams.map(({ client, key, watchers, lag, bufferedBytes }) => {
      return { member, client: clientOf(client), key: printableKey(key), watchers, lag, bufferedBytes }
    }),
  )
  return {
    members: members.map(({ name, activity, problem }) => ({
      name,
      problem,
      watchers: activity?.watchers ?? 0,
      memory: [...(activity?.memory ?? [])].sort((a, b) => b.usedBytes - a.usedBytes),
      limits: activity?.limits ?? [],
    })),
    total: sums(({ total }) => [total!])[0]?.rates,
    clients: sums(({ clients }) => clients).map(({ client, name, rates }) => ({ client, prefix: name, ...rates })),
    prefixes: sums(({ prefixes }) => prefixes).map(({ name, rates }) => ({ prefix: name, ...rates })),
    keys: sums(({ keys }) => keys).map(({ name, rates }) => ({ key: name, ...rates })),
    slowest: slowest.sort((a, b) => b.seconds - a.seconds).slice(0, limit),
    watchStreams: watchStreams
      .sort((a, b) => b.lag - a.lag || b.bufferedBytes - a.bufferedBytes || b.watchers - a.watchers)
      .slice(0, limit),
  }
}

const clientOf = (client: ShownClient | undefined): ShownClient => ({
  user: sanitizeForTerminal(client?.user ?? ''),
  certificate: sanitizeForTerminal(client?.certificate ?? ''),
  address: sanitizeForTerminal(client?.address ?? ''),
  agent: sanitizeForTerminal(client?.agent ?? ''),
})

function ratesOf({ calls, bytes, microseconds, failed }: quoratepb.Load, windowMs: number): Rates {
  // Divide by at least one second. Right after a member's start, a few calls would otherwise look like a high rate.
  const seconds = Math.max(1, windowMs / 1000)
  return {
    callsPerSecond: calls / seconds,
    bytesPerSecond: bytes / seconds,
    secondsPerSecond: microseconds / 1e6 / seconds,
    failedPerSecond: failed / seconds,
  }
}

/** Adds up the rows of the same client, prefix or key. A client keeps the prefix of its busiest row. */
function sumLoads(rows: (readonly [quoratepb.Load, Rates])[], field: keyof Rates) {
  const sums = new Map<string, { readonly client: ShownClient; readonly name: string; readonly rates: Rates }>()
  for (const [load, rates] of rows.sort(([, a], [, b]) => b[field] - a[field])) {
    const name = printableKey(load.key)
    const id = load.client === undefined ? name : JSON.stringify(load.client)
    const sum = sums.get(id)?.rates
    if (sum === undefined) sums.set(id, { client: clientOf(load.client), name, rates })
    else for (const each of Object.keys(sum) as (keyof Rates)[]) sum[each] += rates[each]
  }
  return [...sums.values()].sort((a, b) => b.rates[field] - a.rates[field])
}
