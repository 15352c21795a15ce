// Parses and prints strings and numbers in Go's syntax, as etcdctl does. In these strings, a byte that is not valid
// UTF-8 is represented by a lone surrogate (see `decodeLosslessText`).

import { quote } from '../../../base/index.ts'
import { decodeLosslessText } from '../../../proto/index.ts'

const STRAY_BYTES = 0xdc00
const SIMPLE_ESCAPES: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
  '\\': '\\',
  '"': '"',
}
const ESCAPE = /\\(?:x([\da-fA-F]{2})|([0-3][0-7]{2})|u([\da-fA-F]{4})|U([\da-fA-F]{8})|(.))/gsu
/** Source of a pattern for a string in double quotes. */
export const QUOTED_STRING_PATTERN = String.raw`"[^"\\]*(?:\\.[^"\\]*)*"`
/** Matches one word, quoted or bare. An unclosed quote is dropped, and a quote inside a bare word is part of it. */
const WORD = new RegExp(String.raw`${QUOTED_STRING_PATTERN}|'[^']*'|[^'" \t\n\f\r][^ \t\n\f\r]*`, 'gs')

/** Go's `%q`, which shows a byte that is no part of a character as `\xff`. */
export function quoteBytes(value: Uint8Array | string): string {
  const parts = (typeof value === 'string' ? value : decodeLosslessText(value)).split(/([\udc80-\udcff])/u)
  const shown = (part: string, i: number): string =>
    i % 2 === 0 ? quote(part).slice(1, -1) : `\\x${(part.charCodeAt(0) - STRAY_BYTES).toString(16)}`
  return `"${parts.map(shown).join('')}"`
}

/** Reads a string with its double quotes or backquotes. Returns undefined if it has an invalid escape. */
export function unquote(quoted: string): string | undefined {
  const inner = quoted.slice(1, -1)
  if (quoted.startsWith('`')) return inner
  let text = ''
  let pos = 0
  for (const match of inner.matchAll(ESCAPE)) {
    const character = unescaped(match)
    if (character === undefined) return undefined
    text += inner.slice(pos, match.index) + character
    pos = match.index + match[0].length
  }
  return text + inner.slice(pos)
}

function unescaped([, hex, octal, short, long, letter]: readonly (string | undefined)[]): string | undefined {
  if (letter !== undefined) return SIMPLE_ESCAPES[letter]
  const code = octal === undefined ? parseInt((hex ?? short ?? long)!, 16) : parseInt(octal, 8)
  if ((hex ?? octal) !== undefined) return String.fromCharCode(code < 0x80 ? code : STRAY_BYTES + code)
  return code > 0x10ffff || (code >= 0xd800 && code <= 0xdfff) ? undefined : String.fromCodePoint(code)
}

/** Splits a line of `txn` or `watch -i` into words. Returns undefined if one has an invalid escape. */
export function splitQuotedWords(line: string): string[] | undefined {
  const words = (line.match(WORD) ?? []).map((word) =>
    word.startsWith('"') ? unquote(word) : word.startsWith("'") ? word.slice(1, -1) : word,
  )
  return words.every((word) => word !== undefined) ? words : undefined
}

/** Go's `ParseInt` and `ParseUint` for 64 bits. Returns the number, or Go's error. */
export function parseGoInt64(text: string, base: 10 | 16, type: 'Int' | 'Uint'): bigint | string {
  const error = (reason: string): string => `strconv.Parse${type}: parsing ${quote(text)}: ${reason}`
  const [, sign = '', digits] = (base === 10 ? /^([+-]?)(\d+)$/ : /^([+-]?)([\da-f]+)$/i).exec(text) ?? []
  if (digits === undefined || (sign !== '' && type === 'Uint')) return error('invalid syntax')
  const value = BigInt(base === 10 ? digits : `0x${digits}`) * (sign === '-' ? -1n : 1n)
  return (type === 'Int' ? BigInt.asIntN(64, value) : BigInt.asUintN(64, value)) === value
    ? value
    : error('value out of range')
}

/** Clamps a revision or TTL to the safe integers. A value beyond them can only mean "more than any real one". */
export const clampToSafeInteger = (value: bigint | number): number =>
  Math.max(-Number.MAX_SAFE_INTEGER, Math.min(Number(value), Number.MAX_SAFE_INTEGER))
