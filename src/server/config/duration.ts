// Durations in Go's syntax (`1h30m`, `0.5s`, `100ms`), held as nanoseconds in a number.
// Beyond 2^53 ns (104 days) the value is rounded to the nearest double.

import { quote } from './go-text.ts'
import { type ParseResult, parseFailure, parseSuccess } from './go-number.ts'

export const MILLISECOND_NS = 1e6
export const SECOND_NS = 1e9
export const MINUTE_NS = 60e9
export const HOUR_NS = 3600e9

/** The largest Go duration, about 292 years. */
const MAX_NS = 2n ** 63n - 1n

const UNITS: Readonly<Record<string, bigint>> = {
  ns: 1n,
  us: 1_000n,
  µs: 1_000n, // U+00B5, micro sign
  μs: 1_000n, // U+03BC, Greek mu
  ms: 1_000_000n,
  s: 1_000_000_000n,
  m: 60_000_000_000n,
  h: 3_600_000_000_000n,
}

/** Parses a Go duration to nanoseconds. Errors have Go's text, such as `time: invalid duration "abc"`. */
export const parseDuration = (text: string): ParseResult<number> => {
  const invalid = parseFailure(`time: invalid duration ${quote(text)}`)
  const negative = text.startsWith('-')
  let rest = negative || text.startsWith('+') ? text.slice(1) : text
  if (rest === '0') return parseSuccess(0)
  if (rest === '') return invalid
  const limit = negative ? MAX_NS + 1n : MAX_NS
  let total = 0n
  while (rest !== '') {
    const number = /^(\d*)(?:(\.)(\d*))?/.exec(rest)
    const [whole, fraction] = [number?.[1] ?? '', number?.[3] ?? '']
    if (whole === '' && fraction === '') return invalid
    if (whole.replace(/^0+/, '').length > 19) return invalid
    rest = rest.slice(number?.[0].length ?? 0)
    const unit = /^[^.\d]*/.exec(rest)?.[0] ?? ''
    if (unit === '') return parseFailure(`time: missing unit in duration ${quote(text)}`)
    rest = rest.slice(unit.length)
    const scale = Object.hasOwn(UNITS, unit) ? UNITS[unit] : undefined
    if (scale === undefined) return parseFailure(`time: unknown unit ${quote(unit)} in duration ${quote(text)}`)
    total += BigInt(whole === '' ? '0' : whole) * scale + fractionOf(fraction, scale)
    if (total > limit) return invalid
  }
  return parseSuccess(Number(negative ? -total : total))
}

const fractionOf = (digits: string, scale: bigint): bigint => {
  const kept = digits.slice(0, 18) // finer than a nanosecond for every unit
  return kept === '' ? 0n : (BigInt(kept) * scale) / 10n ** BigInt(kept.length)
}
