import t from 'tap'
import { parsePointInTime } from './time-text.js'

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
    ' 1769878800 ',
    '@1769878800',
    '1769878800000',
    '1769878800000000',
    '1769878800000000000',
  ]) {
    t.equal(parsePointInTime(text), moment, text)
  }
  t.equal(parsePointInTime('2026-01-31T17:00:00.123456789Z'), moment + 123)
  t.equal(parsePointInTime('2026-01-31T17:00:00,5Z'), moment + 500)
  t.equal(parsePointInTime('1769878800.25'), moment + 250)
  t.equal(parsePointInTime('Thu Jan  1 12:00:01 AM UTC 2026'), Date.UTC(2026, 0, 1, 0, 0, 1))
  t.equal(parsePointInTime('2024-02-29T00:00:00Z'), Date.UTC(2024, 1, 29))
  t.end()
})

t.test('refuses ambiguous moments', (t) => {
  for (const text of [
    '',
    'yesterday',
    '2026-01-31',
    '2026-01-31T17:00:00',
    '2026-01-31 17:00:00 CET',
    '31.01.2026 17:00 UTC',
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
    t.equal(parsePointInTime(text), undefined, text)
  }
  t.end()
})
