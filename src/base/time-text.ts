// Moments as operators have them at hand: from logs, `date`, mails and monitoring. Always with a zone, since that of
// this machine is seldom that of the logs.
//
//   2026-01-31T18:00:00Z   2026-01-31 18:00:00.5 +0100   2026/01/31 18:00 UTC     RFC 3339, ISO 8601, Go, journalctl
//   Sat, 31 Jan 2026 18:00:00 GMT                                                 mails, HTTP, `date -R`
//   Sat Jan 31 18:00:00 UTC 2026   Sat Jan 31 06:00:00 PM UTC 2026                `date`
//   1769882400   @1769882400.5   1769882400000                                    seconds, ms, us or ns since 1970

const DAY_NAME = '(?:[a-z]{3},? +)?'
const DATE = '(?<year>\\d{4})([-/])(?<month>\\d\\d)\\2(?<day>\\d\\d)'
const TIME = '(?<hour>\\d\\d?):(?<minute>\\d\\d)(?::(?<second>\\d\\d)(?:[.,](?<fraction>\\d+))?)?'
const ZONE = '(?<zone>Z|UTC|GMT|[+-]\\d\\d(?::?\\d\\d)?)'
const FORMS = [
  // Go repeats the name of the zone.
  `${DAY_NAME}${DATE}(?:T| +)${TIME} *${ZONE}(?: [a-z]{3,5})?`,
  `${DAY_NAME}(?<day>\\d\\d?) (?<name>[a-z]{3}) (?<year>\\d{4}) ${TIME} ${ZONE}`,
  `${DAY_NAME}(?<name>[a-z]{3}) +(?<day>\\d\\d?) ${TIME}(?: (?<half>AM|PM))? ${ZONE} (?<year>\\d{4})`,
].map((form) => new RegExp(`^${form}$`, 'i'))
const MONTHS = ['jan', 'feb', 'mar', 'apr', 'may', 'jun', 'jul', 'aug', 'sep', 'oct', 'nov', 'dec']
const MINUTE_MS = 60_000

/** Returns milliseconds since 1970, or undefined for invalid moments such as 30 February. */
export const parsePointInTime = (text: string): number | undefined => {
  const trimmed = text.trim()
  const since = /^(@?)(\d+(?:\.\d+)?)$/.exec(trimmed)
  if (since !== null) return sinceEpochMs(since[2]!, since[1] === '@')
  for (const form of FORMS) {
    const { groups } = form.exec(trimmed) ?? {}
    if (groups !== undefined) return momentOf(groups)
  }
  return undefined
}

/** The number of digits determines the unit, for all years from 2001 to 2286. */
const sinceEpochMs = (number: string, isSeconds: boolean): number | undefined => {
  const digits = number.split('.')[0]!.length
  const power = isSeconds ? 0 : { 10: 0, 13: 3, 16: 6, 19: 9 }[digits]
  return power === undefined ? undefined : Math.floor(Number(number) * 10 ** (3 - power))
}

const momentOf = (groups: Readonly<Record<string, string | undefined>>): number | undefined => {
  const number = (name: string): number => Number(groups[name] ?? 0)
  const month = groups['name'] === undefined ? number('month') : MONTHS.indexOf(groups['name'].toLowerCase()) + 1
  const [day, minute, second] = [number('day'), number('minute'), number('second')]
  const hour = hourOf(number('hour'), groups['half'])
  const offset = offsetMinutes(groups['zone']!)
  if (hour === undefined || minute > 59 || second > 59 || offset === undefined) return undefined
  const date = new Date(Date.UTC(number('year'), month - 1, day))
  if (date.getUTCMonth() !== month - 1 || date.getUTCDate() !== day) return undefined
  const fractionMs = Math.floor(Number(`0.${groups['fraction'] ?? 0}`) * 1000)
  return date.getTime() + (hour * 60 + minute - offset) * MINUTE_MS + second * 1000 + fractionMs
}

const hourOf = (hour: number, half: string | undefined): number | undefined => {
  if (half === undefined) return hour < 24 ? hour : undefined
  return hour >= 1 && hour <= 12 ? (hour % 12) + (half.toUpperCase() === 'PM' ? 12 : 0) : undefined
}

const offsetMinutes = (zone: string): number | undefined => {
  const [, sign, hours, minutes = '0'] = /^([+-])(\d\d):?(\d\d)?$/.exec(zone) ?? []
  if (sign === undefined) return 0
  if (Number(hours) > 14 || Number(minutes) > 59) return undefined
  return (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes))
}
