// Parses integers in any JSON spelling: `5`, `"5"`, `5.0`, `0.5e1`, by the rules of Go's protojson.

export interface IntegerRange {
  readonly min: bigint
  readonly max: bigint
}

export const INT32: IntegerRange = { min: -(2n ** 31n), max: 2n ** 31n - 1n }
export const UINT32: IntegerRange = { min: 0n, max: 2n ** 32n - 1n }
export const INT64: IntegerRange = { min: -(2n ** 63n), max: 2n ** 63n - 1n }
export const UINT64: IntegerRange = { min: 0n, max: 2n ** 64n - 1n }

/** Maximum length of a 64-bit number. */
const DIGITS_MAX = 20

const NUMBER = /^(-?)(0|[1-9]\d*)(?:\.(\d+))?(?:[eE]([+-]?\d*))?$/
/** A number at the start of a text; protojson ignores everything after a delimiter. */
const LEADING_NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE](?:[+-](?=[^])|(?=[^+-]))\d*)?(?![-+._a-zA-Z0-9])/
/** White space that Go's `strings.TrimSpace` removes. */
const OUTER_SPACE =
  /^[\t-\r \x85\xa0\u1680\u2000-\u200a\u2028\u2029\u202f\u205f\u3000]|[\t-\r \x85\xa0\u1680\u2000-\u200a\u2028\u2029\u202f\u205f\u3000]$/

/** Returns the number in the content of a JSON string, for `integerOf`. */
export const numberInString = (content: string): string | undefined =>
  OUTER_SPACE.test(content) ? undefined : LEADING_NUMBER.exec(content)?.[0]

/** Returns the value of a JSON number; undefined if it is not an integer or out of range. */
export function integerOf(text: string, { min, max }: IntegerRange): bigint | undefined {
  const parts = NUMBER.exec(text)
  if (parts === null) return undefined
  const [, sign = '', whole = '', fraction = '', exponent = ''] = parts
  if (exponent === '+' || exponent === '-') return undefined
  const digits = shifted(whole === '0' ? '' : whole, withoutEndingZeros(fraction), Number(exponent))
  if (digits === undefined || digits.length > DIGITS_MAX) return undefined
  const value = sign === '-' ? -BigInt(digits) : BigInt(digits)
  return value < min || value > max ? undefined : value
}

/**
 * Returns the digits of `whole.fraction` times ten to the `exponent`; undefined if that is not an integer, empty for
 * zero.
 */
function shifted(whole: string, fraction: string, exponent: number): string | undefined {
  if (whole === '' && fraction === '') return ''
  if (exponent >= 0) {
    if (fraction.length > exponent || whole.length + exponent > DIGITS_MAX) return undefined
    return whole + fraction.padEnd(exponent, '0')
  }
  const kept = whole.length + exponent
  return fraction !== '' || kept < 0 || /[^0]/.test(whole.slice(kept)) ? undefined : whole.slice(0, kept)
}

/** Uses a loop, because the regular expression `/0+$/` takes quadratic time. */
function withoutEndingZeros(digits: string): string {
  let end = digits.length
  while (digits[end - 1] === '0') end--
  return digits.slice(0, end)
}
