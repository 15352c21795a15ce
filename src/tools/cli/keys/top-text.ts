// Text of `quorate top`.

import type { quoratepb } from '../../../proto/index.ts'
import { sanitizeForTerminal } from '../common/format.ts'
import { bytesText, durationText } from '../../../api/status/index.ts'
import { countText, pluralText, tableText } from './text.ts'
import type { ClusterActivity, Rates, ShownClient } from './top-merge.ts'

const HOLDERS_SHOWN = 4
const RATE_TITLES = ['CALLS/S', 'FAILED/S', 'BYTES/S', 'TIME/S']

/** Returns the text with as many rows in each table as fit into `height` lines. */
export function topText(activity: ClusterActivity, height = Infinity): string {
  for (let rows = Math.min(height, 1000); ; rows--) {
    const text = sections(activity, rows)
      .filter((section) => section !== '')
      .join('\n')
    const lines = text.split('\n')
    if (lines.length - 1 <= height) return text
    if (rows <= 1)
      return `${lines
        .filter((line) => line !== '')
        .slice(0, height)
        .join('\n')}\n`
  }
}

function sections(activity: ClusterActivity, rows: number): string[] {
  const { members, total, clients, prefixes, keys, slowest, watchStreams } = activity
  const table = (titles: string[], numbers: number, all: string[][]): string =>
    tableText(titles, all.slice(0, rows), numbers)
  const missing = members.filter(({ problem }) => problem !== '')
  const watchers = members.reduce((sum, member) => sum + member.watchers, 0)
  const load =
    total === undefined
      ? ''
      : `: ${rateText(total.callsPerSecond)} calls/s, ${bytesText(Math.round(total.bytesPerSecond))}/s, ${pluralText(watchers, 'watcher')}`
  const head = `${members.length - missing.length} of ${pluralText(members.length, 'member')}${load}\n`
  const limits = members
    .flatMap(({ name, limits }) => limits.map((limit) => ({ name, limit })))
    .sort((a, b) => fullness(b.limit) - fullness(a.limit))
  return [
    head + missing.map(({ name, problem }) => `${name}: ${problem}\n`).join(''),
    table(
      [...RATE_TITLES, 'CLIENT', 'BUSIEST PREFIX'],
      4,
      clients.map((row) => [...rateCells(row), clientText(row.client), row.prefix || '-']),
    ),
    table(
      [...RATE_TITLES, 'PREFIX'],
      4,
      prefixes.map((row) => [...rateCells(row), row.prefix || '(keys without a slash)']),
    ),
    table(
      [...RATE_TITLES, 'HOT KEY'],
      4,
      keys.map((row) => [...rateCells(row), row.key]),
    ),
    table(
      ['SLOWEST', 'BYTES', 'AGO', 'MEMBER', 'CALL', 'CLIENT', 'KEY'],
      3,
      slowest.map(({ seconds, bytes, ageSeconds, member, method, failed, client, key }) => [
        ...[secondsText(seconds), bytesText(bytes), durationText(ageSeconds * 1000), member],
        ...[sanitizeForTerminal(method) + (failed ? ' (failed)' : ''), clientText(client), key || '-'],
      ]),
    ),
    table(
      ['WATCHERS', 'LAG', 'UNSENT', 'MEMBER', 'CLIENT', 'KEY'],
      3,
      watchStreams.map(({ watchers, lag, bufferedBytes, member, client, key }) => [
        ...[countText(watchers), countText(lag), bytesText(bufferedBytes), member, clientText(client), key],
      ]),
    ),
    table(
      ['USED', 'SOFT', 'HARD', 'REFUSED', 'MEMBER', 'LIMIT'],
      4,
      limits.map(({ name, limit }) => limitCells(name, limit)),
    ),
    tableText(
      ['MEMORY', 'MEMBER', 'LARGEST HOLDERS'],
      members.filter(({ memory }) => memory.length > 0).map(memoryCells),
      1,
    ),
  ]
}

const rateText = (rate: number): string => (rate > 0 && rate < 10 ? rate.toFixed(1) : countText(rate))

const secondsText = (seconds: number): string =>
  seconds < 1 ? `${rateText(seconds * 1000)} ms` : `${rateText(seconds)} s`

const rateCells = (rates: Rates): string[] => [
  rateText(rates.callsPerSecond),
  rateText(rates.failedPerSecond),
  bytesText(Math.round(rates.bytesPerSecond)),
  secondsText(rates.secondsPerSecond),
]

const clientText = ({ user, certificate, address, agent }: ShownClient): string =>
  [
    user && `${user}@`,
    address,
    certificate && certificate !== user ? ` CN=${certificate}` : '',
    agent && ` ${agent}`,
  ].join('')

const fullness = ({ used, soft, hard }: quoratepb.LimitState): number => used / Math.max(1, soft >= 0 ? soft : hard)

function limitCells(member: string, { rule, resource, used, soft, hard, refused }: quoratepb.LimitState): string[] {
  const amount = (value: number): string =>
    value < 0 ? '-' : resource === 'bytes' ? bytesText(value) : countText(value)
  return [
    amount(used),
    amount(soft),
    amount(hard),
    countText(refused),
    member,
    sanitizeForTerminal(`${rule}: ${resource}`),
  ]
}

function memoryCells({ name, memory }: ClusterActivity['members'][number]): string[] {
  const holders = memory.slice(0, HOLDERS_SHOWN).filter(({ usedBytes }) => usedBytes > 0)
  return [
    bytesText(memory.reduce((sum, { usedBytes }) => sum + usedBytes, 0)),
    name,
    holders.map((holder) => `${sanitizeForTerminal(holder.name)} ${bytesText(holder.usedBytes)}`).join(', '),
  ]
}
