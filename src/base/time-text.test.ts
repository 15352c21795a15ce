import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { matches } from '#support/match.ts'
import { parsePointInTime } from './time-text.ts'

const msOf = (text: string): number | undefined => {
  const time = parsePointInTime(text)
  return time.ok ? time.value : undefined
}

t.test('parses the formats of logs, tools and mails', (t) => {
  const moment = Date.UTC(2026, 0, 31, 17)
  for (const text of [
    '2026-01-31T17:00:00Z',
    '2026-01-31t17:00:00z',
    '2026-01-31T18:00:00+01:00',
    '2026-01-31T18:00:00+0100',
    '2026-01-31T18:00+01',
    '2026-01-31 11:00:00-06:00',
    '2026-01-31 22:30:00 +0530',
    '2026-02-01T07:00:00+14:00',
    '2026-01-31 17:00:00 UTC',
    '2026/01/31 17:00:00.000000000 GMT',
    'Sat 2026-01-31 17:00:00 UTC',
    '2026-01-31 18:00:00.000 +0100 CET',
    'Sat, 31 Jan 2026 18:00:00 +0100',
    '31 Jan 2026 17:00:00 GMT',
    'Sat Jan 31 17:00:00 UTC 2026',
    'Sat Jan 31 05:00:00 PM UTC 2026',
    'Sat Jan 31 18:00:00 CET 2026',
    'Sat Jan 31 12:00:00\u202fPM EST 2026',
    'Sat 31 Jan 2026 05:00:00 PM UTC',
    'Sat 31 Jan 17:00:00 GMT 2026',
    'Sun, 01 Feb 2026 02:00:00 +0900',
    'So 1. Feb 02:00:00 JST 2026',
    'Sa 31. Jan 18:00:00 CET 2026',
    'Sat Jan 31 20:00:00 +03 2026',
    'Sat Jan 31 18:00:00 2026 +0100',
    'Sat, 31 Jan 2026 17:00:00 +0000 (UTC)',
    'Sat Jan 31 2026 18:00:00 GMT+0100 (Central European Standard Time)',
    'Saturday, January 31, 2026 5:00:00 PM UTC',
    '2026-01-31 20:00:00 +0300 +03',
    '31.01.2026 18:00 CET',
    '31/01/2026 17:00 UTC',
    '01/31/2026 12:00 EST',
    ' 1769878800 ',
    '@1769878800',
    '1769878800000',
    '1769878800000000',
    '1769878800000000000',
  ]) {
    t.equal(msOf(text), moment, text)
  }
  t.equal(msOf('2026-01-31T17:00:00.123456789Z'), moment + 123)
  t.equal(msOf('2026-01-31T17:00:00,5Z'), moment + 500)
  t.equal(msOf('1769878800.25'), moment + 250)
  t.equal(msOf('Thu Jan  1 12:00:01 AM UTC 2026'), Date.UTC(2026, 0, 1, 0, 0, 1))
  t.equal(msOf('2024-02-29T00:00:00Z'), Date.UTC(2024, 1, 29))
  t.end()
})

t.test('refuses ambiguous moments', (t) => {
  for (const text of [
    '',
    'yesterday',
    '2026-01-31',
    '17:00Z',
    '2026-01-31T17:00:00',
    '2026-01-31 17:00:00 MET DST',
    '2026-01-31 17:00:00 UTC +0100',
    '2026-01-31 17:00:00 UTC+1',
    '01/02/2026 17:00 UTC',
    '2026-02-29T17:00:00Z',
    '2026-13-01T17:00:00Z',
    '2026-00-01T17:00:00Z',
    '2026-01-00T17:00:00Z',
    '2026-01-31T24:00:00Z',
    '2026-01-31T17:60:00Z',
    '2026-01-31T17:00:60Z',
    '2026-01-31T17:00:00+15:00',
    '2026-01-31T17:00:00+01:60',
    'Sat Jan 31 13:00:00 PM UTC 2026',
    'Sat Foo 31 17:00:00 UTC 2026',
    '17698',
    '-1769878800',
  ]) {
    t.equal(msOf(text), undefined, text)
  }
  t.end()
})

t.test('names an ambiguity, and forms that work', async (t) => {
  for (const [text, cause, forms] of [
    ['Sat Jan 31 17:00:00 CST 2026', /CST has several offsets/, 3],
    ['01/02/2026 17:00 UTC', /the day or the month may come first/, 2],
    ['Sat Jan 31 17:00:00 2026', /has no zone/, 1],
    ['2026-01-31 05:00:00 PM', /has no zone/, 1],
    ['Fri, 31 Jan 2026 17:00:00 +0100', /wrong weekday, since that date is a Saturday/, 1],
    ['sunday 2026-01-31 17:00:00 UTC', /wrong weekday/, 1],
    ['2026-01-31 17:00 XYZ', /unknown zone XYZ/, 1],
  ] as const) {
    const time = parsePointInTime(text)
    const error = time.ok ? '' : time.error
    matches(t, error, cause)
    t.equal(new Set(error.match(/2026-\S+T17:00:00\S+/g)?.flatMap((form) => msOf(form) ?? [])).size, forms, error)
  }
})

t.test('reads what the time zone database prints as that moment, or calls it ambiguous', async (t) => {
  const { below } = seededRandom()
  const outcomes = new Set<string>()
  const places = [
    ...['America/New_York', 'America/Chicago', 'America/Denver', 'America/Los_Angeles', 'America/Anchorage'].map(
      (zone) => ['en-US', zone],
    ),
    ...['Europe/London', 'Europe/Berlin', 'Europe/Athens', 'Europe/Lisbon'].map((zone) => ['en-GB', zone]),
    ...['Australia/Sydney', 'Australia/Adelaide', 'Pacific/Auckland'].map((zone) => ['en-AU', zone]),
  ] as [string, string][]
  for (const [locale, timeZone] of places) {
    const format = new Intl.DateTimeFormat(locale, { timeZone, dateStyle: 'medium', timeStyle: 'long' })
    for (let round = 0; round < 50; round++) {
      const moment = Date.UTC(2024, 0) + below(730 * 86_400) * 1000
      const time = parsePointInTime(format.format(moment))
      const isRight = time.ok ? time.value === moment : /[CP][SD]T has several/.test(time.error)
      outcomes.add(isRight ? String(time.ok) : format.format(moment))
    }
  }
  t.same([...outcomes].sort(), ['false', 'true'])
})
