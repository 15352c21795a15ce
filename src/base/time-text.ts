// Parses a point in time in the formats that operators copy from logs, `date`, mails and monitoring. A time zone is
// required, since this machine's zone is seldom the zone of the logs.
//
//   2026-01-31T18:00:00Z   2026-01-31 18:00:00.5 +0100   2026/01/31 18:00 UTC     RFC 3339, ISO 8601, Go, journalctl
//   Sat, 31 Jan 2026 18:00:00 +0000 (UTC)                                         mails, HTTP, `date -R`
//   Sat Jan 31 18:00:00 CET 2026   Sat 31 Jan 2026 06:00:00 PM EST                `date`
//   31.01.2026 18:00 CET   01/31/2026 18:00 EST                                   where only one order fits
//   1769882400   @1769882400.5   1769882400000                                    seconds, ms, us or ns since 1970
//
// The package `luxon` is no substitute: it cannot read the output of `date`, and silently takes BST for Bangladesh's
// zone, CST for Chicago's, and a time without a date for today's.

import { type ParseResult, parseFailure, parseSuccess } from './parsed.ts'

const DAY_NAME = '(?:(?<weekday>[a-z]{2,9})\\.?,? )?'
const YEAR = '(?<year>\\d{4})'
const DAY_AND_MONTH = ['(?<day>\\d\\d?)\\.? (?<name>[a-z]{3,9})', '(?<name>[a-z]{3,9}) (?<day>\\d\\d?)']
const TIME =
  '(?<hour>\\d\\d?):(?<minute>\\d\\d)(?::(?<second>\\d\\d)(?:[.,](?<fraction>\\d+))?)?(?: ?(?<half>AM|PM)\\b)?'
const ZONE = '(?: ?(?<zone>(?:UTC|GMT)[+-]\\d\\d:?\\d\\d|[+-]\\d\\d(?::?\\d\\d)?|[a-z]{1,5}))?'
const FORMS = [
  // Go prints the zone twice, as in `+0100 CET`. The last group skips the second one.
  `${YEAR}(?<mark>[-/])(?<month>\\d\\d)\\k<mark>(?<day>\\d\\d)[T ]${TIME}${ZONE}(?:(?<=\\d|Z|UTC|GMT) [a-z]{3,5}|(?<=\\d) [+-]\\d{2,4})?`,
  `(?<first>\\d\\d?)(?<mark>[-/.])(?<other>\\d\\d?)\\k<mark>${YEAR},? ${TIME}${ZONE}`,
  ...DAY_AND_MONTH.flatMap((date) => [
    `${date},? ${YEAR},? ${TIME}${ZONE}`,
    `${date} ${TIME}${ZONE} ${YEAR}`,
    `${date} ${TIME} ${YEAR}${ZONE}`,
  ]),
].map((form) => new RegExp(`^${DAY_NAME}${form}(?: \\([^()]*\\))?$`, 'i'))
const MONTHS = 'january february march april may june july august september october november december'.split(' ')
const WEEKDAYS = 'Sunday Monday Tuesday Wednesday Thursday Friday Saturday'.split(' ')
const MINUTE_MS = 60_000

/** Zone abbreviations that `date` prints, by UTC offset. Some, such as CST, have several offsets. */
const ZONES: Readonly<Record<string, string>> = {
  '-11:00': 'SST',
  '-10:00': 'HST',
  '-09:00': 'AKST HDT',
  '-08:00': 'PST AKDT',
  '-07:00': 'MST PDT',
  '-06:00': 'CST MDT',
  '-05:00': 'EST CDT CST',
  '-04:00': 'AST EDT CDT',
  '-03:30': 'NST',
  '-03:00': 'ADT',
  '-02:30': 'NDT',
  '+00:00': 'Z UT UTC GMT WET',
  '+01:00': 'CET MET WEST BST WAT IST',
  '+02:00': 'CEST MEST EET CAT SAST IST',
  '+03:00': 'EEST MSK EAT IDT',
  '+05:00': 'PKT',
  '+05:30': 'IST',
  '+07:00': 'WIB',
  '+08:00': 'AWST HKT WITA CST PST',
  '+09:00': 'JST KST WIT',
  '+09:30': 'ACST',
  '+10:00': 'AEST CHST',
  '+10:30': 'ACDT',
  '+11:00': 'AEDT',
  '+12:00': 'NZST',
  '+13:00': 'NZDT',
}

const NO_TIME = parseFailure('is not a time with a zone, such as 2026-01-31T18:00:00Z or the output of "date -R"')

/** Returns milliseconds since 1970. An error, such as "has no zone", is worded to follow the input in a message. */
export const parsePointInTime = (text: string): ParseResult<number> => {
  const trimmed = text.trim().replace(/\s+/g, ' ')
  const since = /^(@?)(\d+(?:\.\d+)?)$/.exec(trimmed)
  if (since !== null) return sinceEpochMs(since[2]!, since[1] === '@')
  for (const form of FORMS) {
    const { groups } = form.exec(trimmed) ?? {}
    if (groups !== undefined) return momentOf(groups)
  }
  return NO_TIME
}

/** Converts a Unix time to ms. Its number of digits gives its unit (s, ms, us or ns) for the years 2001 to 2286. */
const sinceEpochMs = (number: string, isSeconds: boolean): ParseResult<number> => {
  const digits = number.split('.')[0]!.length
  const power = isSeconds ? 0 : { 10: 0, 13: 3, 16: 6, 19: 9 }[digits]
  return power === undefined ? NO_TIME : parseSuccess(Math.floor(Number(number) * 10 ** (3 - power)))
}

type Fields = Readonly<Record<string, string | undefined>>

const momentOf = (fields: Fields): ParseResult<number> => {
  const [clocks, { zone, weekday = '' }] = [wallClocksOf(fields), fields]
  if (clocks[0] === undefined) return NO_TIME
  const written = (ms: number, offset: string): string => new Date(ms).toISOString().replace(/(\.000)?Z/, offset)
  const example = written(clocks[0], '+01:00')
  if (zone === undefined) return parseFailure(`has no zone: add Z for UTC, or an offset as in ${example}`)
  const offsets = offsetsOf(zone.toUpperCase())
  if (offsets[0] === undefined) return parseFailure(`has the unknown zone ${zone}: write its offset, as in ${example}`)
  const readings = clocks.flatMap((ms) => offsets.map((offset) => written(ms, offset))).join(' or ')
  if (clocks.length > 1)
    return parseFailure(`is ambiguous, since the day or the month may come first: write ${readings}`)
  if (offsets.length > 1) return parseFailure(`is ambiguous, since ${zone} has several offsets: write ${readings}`)
  // A date that was edited by hand can contradict its weekday, and either may be the slip. Other languages' names pass.
  const named = WEEKDAYS.filter((name) => name.toLowerCase().startsWith(weekday.toLowerCase()))
  const actual = WEEKDAYS[new Date(clocks[0]).getUTCDay()]!
  if (named.length > 0 && !named.includes(actual))
    return parseFailure(`has the wrong weekday, since that date is a ${actual}: correct the date, or write ${readings}`)
  const [hours = 0, minutes = 0] = offsets[0].slice(1).split(':').map(Number)
  if (hours > 14 || minutes > 59) return NO_TIME
  return parseSuccess(clocks[0] - (offsets[0].startsWith('-') ? -1 : 1) * (hours * 60 + minutes) * MINUTE_MS)
}

/** Returns each valid reading of date and time, as if in UTC: none for 30 February, two for 01/02/2026. */
const wallClocksOf = (fields: Fields): number[] => {
  const number = (name: string): number => Number(fields[name] ?? 0)
  const [hour, minute, second] = [hourOf(number('hour'), fields['half']), number('minute'), number('second')]
  if (hour === undefined || minute > 59 || second > 59) return []
  const fractionMs = Math.floor(Number(`0.${fields['fraction'] ?? 0}`) * 1000)
  return datesOf(fields).flatMap(([month, day]) => {
    const date = new Date(Date.UTC(number('year'), month - 1, day))
    if (date.getUTCMonth() !== month - 1 || date.getUTCDate() !== day) return []
    return date.getTime() + (hour * 60 + minute) * MINUTE_MS + second * 1000 + fractionMs
  })
}

const datesOf = ({ name, month, day, first, other, mark }: Fields): (readonly [month: number, day: number])[] => {
  if (name !== undefined) return [[MONTHS.findIndex((one) => one.startsWith(name.toLowerCase())) + 1, Number(day)]]
  if (first === undefined) return [[Number(month), Number(day)]]
  const [a, b] = [Number(first), Number(other)]
  // Dates with dots always have the day first. With other separators, both orders are in use.
  return mark === '.' || a === b ? [[b, a]] : [[b, a] as const, [a, b] as const]
}

const hourOf = (hour: number, half: string | undefined): number | undefined => {
  if (half === undefined) return hour < 24 ? hour : undefined
  return hour >= 1 && hour <= 12 ? (hour % 12) + (half.toUpperCase() === 'PM' ? 12 : 0) : undefined
}

/** Returns the offsets that a zone may mean, each as `+01:00`. */
const offsetsOf = (zone: string): string[] => {
  const [, hours, minutes = '00'] = /([+-]\d\d):?(\d\d)?$/.exec(zone) ?? []
  if (hours !== undefined) return [`${hours}:${minutes}`]
  return Object.keys(ZONES).filter((offset) => ZONES[offset]!.split(' ').includes(zone))
}
