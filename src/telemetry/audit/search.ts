// Matches audit lines against a query, and formats them for a terminal.

import { type Key, OPEN_END } from '../../base/index.ts'
import { keyText, parseKeyText } from './key-text.ts'
import { type AuditLine, asciiJson, rangeContainsKey, touchesPrefix } from './line.ts'

/** All given conditions must hold. */
export interface AuditQuery {
  readonly key?: Key | undefined
  readonly prefix?: Key | undefined
  /** Matches only lines that deleted a key. With `key` or `prefix`, the deleted key must match those. */
  readonly deleted?: boolean
  /** A user, or the common name of a certificate. */
  readonly user?: string | undefined
  readonly sinceMs?: number | undefined
  readonly untilMs?: number | undefined
}

/** Maximum number of keys that `formatAuditLine` shows from each list of a line. */
const SHOWN_MAX = 8
const HIDDEN = ['seq', 'kind', 'revisionBefore']

export function matchesAuditQuery(line: AuditLine, query: AuditQuery): boolean {
  const { user, sinceMs = -Infinity, untilMs = Infinity } = query
  if (user !== undefined && line.user !== user && line['certificate'] !== user) return false
  const timeMs = Date.parse(line.time)
  if (timeMs < sinceMs || timeMs > untilMs) return false
  if (line.deleted?.some((key) => isWanted(query, key)) === true) return true
  if (query.deleted === true) return false
  return (
    (query.key ?? query.prefix) === undefined || line.keys?.some(({ key, end }) => isWanted(query, key, end)) === true
  )
}

/**
 * Tells whether a logged key or range matches the query. A key that was cut is compared by its hash. If a match with a
 * range or prefix depends on the part that was cut off, it counts as a match.
 */
function isWanted({ key: wanted, prefix }: AuditQuery, fromText: string, endText = ''): boolean {
  const from = parseKeyText(fromText)
  const to = parseKeyText(endText)
  if (from === undefined || to === undefined) return false
  const isOneCut = from.isCut && endText === ''
  const last = isOneCut ? from : to
  const end = last.isCut ? ((last.head + OPEN_END) as Key) : last.head
  if (wanted !== undefined && !rangeContainsKey(from.head, end, wanted)) return false
  if (wanted !== undefined && isOneCut && keyText(wanted) !== fromText) return false
  return prefix === undefined || touchesPrefix(from.head, end, prefix) || (from.isCut && prefix.startsWith(from.head))
}

/** Formats a line as printable ASCII, showing only the keys that match the query. */
export function formatAuditLine(
  { time, member, call, keys = [], deleted = [], ...rest }: AuditLine,
  query: AuditQuery,
): string {
  const fields = Object.entries(rest).filter(([name]) => !HIDDEN.includes(name))
  const ranges = keys.filter(({ key, end }) => isWanted(query, key, end))
  return [
    ...[time, member, call].map(word),
    ...fields.map(([name, value]) => `${word(name)}=${word(value)}`),
    ...firstOf(ranges.map(({ op, key, end }) => `${word(op)}=${end ? `[${word(key)},${word(end)})` : word(key)}`)),
    ...firstOf(deleted.filter((key) => isWanted(query, key)).map((key) => `deleted=${word(key)}`)),
  ].join(' ')
}

const word = (value: unknown): string =>
  typeof value === 'string' && /^[\w%+./:@-]+$/.test(value) ? value : asciiJson(value)

const firstOf = (words: readonly string[]): readonly string[] =>
  words.length > SHOWN_MAX ? [...words.slice(0, SHOWN_MAX), `(${words.length - SHOWN_MAX} more)`] : words
