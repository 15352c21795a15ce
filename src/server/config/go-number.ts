// Booleans and integers as Go's flag package reads them.

export { type ParseResult, parseFailure, parseSuccess } from '../../base/index.ts'

const TRUE = new Set(['1', 't', 'T', 'TRUE', 'true', 'True'])
const FALSE = new Set(['0', 'f', 'F', 'FALSE', 'false', 'False'])

/** Returns undefined if the text is not one of Go's boolean words. */
export const parseBoolean = (text: string): boolean | undefined =>
  TRUE.has(text) ? true : FALSE.has(text) ? false : undefined

export type IntegerError = 'syntax' | 'range'

/** Valid digits for each base, by the prefix that `BigInt` expects. */
const DIGITS: Readonly<Record<string, RegExp>> = {
  '0b': /^[01]+$/,
  '0o': /^[0-7]+$/,
  '': /^[0-9]+$/,
  '0x': /^[0-9a-fA-F]+$/,
}

/** Limits of the integer types that flags have. */
export const INTEGER_RANGES = {
  int: [-(2n ** 63n), 2n ** 63n - 1n],
  int64: [-(2n ** 63n), 2n ** 63n - 1n],
  uint: [0n, 2n ** 64n - 1n],
  uint64: [0n, 2n ** 64n - 1n],
  uint32: [0n, 2n ** 32n - 1n],
} as const
export type IntegerType = keyof typeof INTEGER_RANGES

/**
 * Reads an integer with Go's base prefixes (`0x 0o 0b`, a leading 0 is octal) and `_` between digits.
 * The value beyond 2^53 is rounded to the nearest double: such flags only mean "practically unlimited".
 */
export const parseInteger = (text: string, type: IntegerType): number | IntegerError => {
  const signed = type === 'int' || type === 'int64'
  const match = /^([+-]?)(.*)$/s.exec(text)
  const [sign, body] = [match?.[1] ?? '', match?.[2] ?? '']
  if (sign !== '' && !signed) return 'syntax'
  const magnitude = parseMagnitude(body)
  if (magnitude === undefined) return 'syntax'
  const value = sign === '-' ? -magnitude : magnitude
  const [lowest, highest] = INTEGER_RANGES[type]
  if (value < lowest || value > highest) return 'range'
  return Number(value)
}

const parseMagnitude = (body: string): bigint | undefined => {
  // Go allows one underscore after the base prefix, as in `0x_ff`.
  const [prefix = '', letter = 'o'] = /^0(?=.)([xXoObB])?_?/s.exec(body) ?? []
  const base = prefix === '' ? '' : `0${letter.toLowerCase()}`
  let digits = body.slice(prefix.length)
  if (/^_|__|_$/.test(digits)) return undefined
  digits = digits.replaceAll('_', '')
  if (DIGITS[base]?.test(digits) !== true) return undefined
  const significant = digits.replace(/^0+(?=.)/, '')
  // More than 64 digits are out of range for every type, so skip the work of converting them.
  if (significant.length > 64) return 2n ** 65n
  return BigInt(base + significant)
}
