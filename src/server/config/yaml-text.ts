// Decodes a YAML file to text as etcd's reader does: UTF-8, or UTF-16 after a byte-order mark.

import { utf16Order } from '../../base/index.js'
import { type ParseResult, parseFailure, parseSuccess } from './go-number.js'

/** A character, or the reason why it is invalid. `size` is in bytes. */
type Unit = { readonly code: number; readonly size: number } | { readonly why: string }
type ReadUnit = (bytes: Uint8Array, at: number) => Unit

/**
 * Decodes the file, and converts every kind of YAML 1.1 line break to `\n`. Otherwise the parser, which knows fewer
 * kinds, could miss the end of a comment and ignore the rest of the file. Invalid bytes are refused with etcd's
 * message.
 * Differs: the message also has the position.
 */
export const decodeYaml = (bytes: Uint8Array): ParseResult<string> => {
  const { readUnit, start } = encodingOf(bytes)
  if (start === 0 && utf16Order(bytes) !== undefined)
    return parseFailure('control characters are not allowed (UTF-16 without a byte order mark; save the file as UTF-8)')
  let text = ''
  let line = 1
  for (let at = start; at < bytes.length;) {
    const unit = readUnit(bytes, at)
    const why = 'why' in unit ? unit.why : isAllowed(unit.code) ? undefined : 'control characters are not allowed'
    if ('why' in unit || why !== undefined) return parseFailure(`${why} (line ${line}, byte ${at + 1} of the file)`)
    at += unit.size
    if (!isBreak(unit.code)) {
      text += String.fromCodePoint(unit.code)
      continue
    }
    if (unit.code === CR) {
      const next = at < bytes.length ? readUnit(bytes, at) : undefined
      if (next !== undefined && 'code' in next && next.code === LF) at += next.size
    }
    text += '\n'
    line++
  }
  return parseSuccess(text)
}

const LF = 0x0a
const CR = 0x0d
/** Unicode line breaks that YAML 1.1 accepts too: next line, line separator and paragraph separator. */
const OTHER_BREAKS: ReadonlySet<number> = new Set([0x85, 0x2028, 0x2029])

const isBreak = (code: number): boolean => code === LF || code === CR || OTHER_BREAKS.has(code)

const isAllowed = (code: number): boolean =>
  (code >= 0x20 && code <= 0x7e) ||
  code === 0x09 ||
  code === LF ||
  code === CR ||
  code === 0x85 ||
  (code >= 0xa0 && code !== 0xfffe && code !== 0xffff)

const encodingOf = (bytes: Uint8Array): { readonly readUnit: ReadUnit; readonly start: number } => {
  const [first, second, third] = bytes
  if (first === 0xff && second === 0xfe) return { readUnit: utf16(0, 1), start: 2 }
  if (first === 0xfe && second === 0xff) return { readUnit: utf16(1, 0), start: 2 }
  return { readUnit: utf8, start: first === 0xef && second === 0xbb && third === 0xbf ? 3 : 0 }
}

const UTF8_LEADS = [
  { mask: 0x80, lead: 0x00, size: 1, lowest: 0 },
  { mask: 0xe0, lead: 0xc0, size: 2, lowest: 0x80 },
  { mask: 0xf0, lead: 0xe0, size: 3, lowest: 0x800 },
  { mask: 0xf8, lead: 0xf0, size: 4, lowest: 0x10000 },
] as const

const utf8: ReadUnit = (bytes, at) => {
  const first = bytes[at] ?? 0
  const form = UTF8_LEADS.find(({ mask, lead }) => (first & mask) === lead)
  if (form === undefined) return { why: 'invalid leading UTF-8 octet' }
  if (at + form.size > bytes.length) return { why: 'incomplete UTF-8 octet sequence' }
  let code = first & ~form.mask
  for (const byte of bytes.subarray(at + 1, at + form.size)) {
    if ((byte & 0xc0) !== 0x80) return { why: 'invalid trailing UTF-8 octet' }
    code = (code << 6) | (byte & 0x3f)
  }
  if (code < form.lowest) return { why: 'invalid length of a UTF-8 sequence' }
  if (isSurrogate(code) || code > 0x10ffff) return { why: 'invalid Unicode character' }
  return { code, size: form.size }
}

/** Returns a UTF-16 decoder. `low` and `high` give the byte order: the offsets of the two bytes in a code unit. */
const utf16 =
  (low: number, high: number): ReadUnit =>
  (bytes, at) => {
    const wordAt = (pos: number): number => (bytes[pos + low] ?? 0) | ((bytes[pos + high] ?? 0) << 8)
    if (at + 2 > bytes.length) return { why: 'incomplete UTF-16 character' }
    const code = wordAt(at)
    if (!isSurrogate(code)) return { code, size: 2 }
    if (code >= 0xdc00) return { why: 'unexpected low surrogate area' }
    if (at + 4 > bytes.length) return { why: 'incomplete UTF-16 surrogate pair' }
    const second = wordAt(at + 2)
    if (second < 0xdc00 || second > 0xdfff) return { why: 'expected low surrogate area' }
    return { code: 0x10000 + ((code & 0x3ff) << 10) + (second & 0x3ff), size: 4 }
  }

const isSurrogate = (code: number): boolean => code >= 0xd800 && code <= 0xdfff
