// Reads the tokens of one JSON value whose grammar was already checked; only its strings may still be invalid. Errors
// have the texts of Go's protojson, with line and column.

import { isUtf8 } from 'node:buffer'
import { quotedCharacter } from '../../base/index.ts'
import { JsonRefused } from './types.ts'

/** Tokens by their first byte; every other byte begins a number. */
export const Token = {
  string: 0x22,
  listOpen: 0x5b,
  listClose: 0x5d,
  false: 0x66,
  null: 0x6e,
  true: 0x74,
  objectOpen: 0x7b,
  objectClose: 0x7d,
} as const

const BACKSLASH = 0x5c
const LINE_END = 0x0a
const ESCAPE_BYTES = 6

const ESCAPES: Readonly<Record<string, string>> = { b: '\b', f: '\f', n: '\n', r: '\r', t: '\t' }

export class JsonCursor {
  /** Content of the current token, if it is a string. */
  text = ''
  readonly #bytes: Buffer
  #pos = 0
  /** The current token is [#start, #end). */
  #start = 0
  #end = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  /** Returns the first byte of the next token. Commas and colons are skipped. */
  peek(): number {
    for (;;) {
      const byte = this.#bytes[this.#pos]!
      if (byte > 0x20 && byte !== 0x2c && byte !== 0x3a) return byte
      this.#pos++
    }
  }

  /**
   * Advances to the next token and returns its first byte.
   * @throws JsonRefused
   */
  read(): number {
    const first = this.peek()
    this.#start = this.#pos++
    switch (first) {
      case Token.string:
        this.#readString()
        break
      case Token.objectOpen:
      case Token.objectClose:
      case Token.listOpen:
      case Token.listClose:
        break
      default:
        while (isWordByte(this.#bytes[this.#pos])) this.#pos++
    }
    this.#end = this.#pos
    return first
  }

  /**
   * Skips the next value.
   * @throws JsonRefused
   */
  skip(): void {
    let depth = 0
    do {
      const first = this.read()
      if (first === Token.objectOpen || first === Token.listOpen) depth++
      else if (first === Token.objectClose || first === Token.listClose) depth--
    } while (depth > 0)
  }

  /** Returns the current token as it was sent. */
  raw(): string {
    return this.#bytes.toString('utf8', this.#start, this.#end)
  }

  refusal(reason: string): JsonRefused {
    return new JsonRefused(`proto: (${this.#place()}): ${reason}`)
  }

  syntaxError(reason: string): JsonRefused {
    return new JsonRefused(`proto: syntax error (${this.#place()}): ${reason}`)
  }

  unexpected(): JsonRefused {
    return this.syntaxError(`unexpected token ${this.raw()}`)
  }

  /** Returns line and column of the current token, in characters and from 1. */
  #place(): string {
    let line = 1
    let column = 1
    for (let i = 0; i < this.#start; i++) {
      const byte = this.#bytes[i]!
      if (byte === LINE_END) {
        line++
        column = 1
      } else if ((byte & 0xc0) !== 0x80) column++
    }
    return `line ${line}:${column}`
  }

  #readString(): void {
    const bytes = this.#bytes
    const from = this.#pos
    let pos = from
    while (bytes[pos] !== Token.string && bytes[pos] !== BACKSLASH) pos++
    let text = this.#plainText(from, pos)
    while (bytes[pos] === BACKSLASH) {
      const escape = String.fromCharCode(bytes[pos + 1]!)
      if (escape === 'u') {
        text += this.#escapedCharacter(pos)
        pos += isSurrogate(codeAt(bytes, pos)) ? 2 * ESCAPE_BYTES : ESCAPE_BYTES
      } else {
        text += ESCAPES[escape] ?? escape
        pos += 2
      }
      const plainFrom = pos
      while (bytes[pos] !== Token.string && bytes[pos] !== BACKSLASH) pos++
      text += this.#plainText(plainFrom, pos)
    }
    this.#pos = pos + 1
    this.text = text
  }

  #plainText(from: number, to: number): string {
    if (from === to) return ''
    const text = this.#bytes.toString('utf8', from, to)
    if (text.includes('\ufffd') && !isUtf8(this.#bytes.subarray(from, to))) {
      throw this.syntaxError('invalid UTF-8 in string')
    }
    return text
  }

  /** Decodes `\uXXXX` at `pos`, or a surrogate pair of two. */
  #escapedCharacter(pos: number): string {
    const high = codeAt(this.#bytes, pos)
    if (!isSurrogate(high)) return String.fromCharCode(high)
    const next = this.#bytes.subarray(pos + ESCAPE_BYTES, pos + 2 * ESCAPE_BYTES)
    if (next.length < ESCAPE_BYTES) throw new JsonRefused('proto: unexpected EOF')
    const isPair = /^\\u[dD][c-fC-F]/.test(next.toString('latin1')) && high < 0xdc00
    if (isPair) return String.fromCharCode(high, codeAt(next, 0))
    throw this.syntaxError(`invalid escape code "${quotedBytes(next)}" in string`)
  }
}

/** Returns the number in `\uXXXX` at `pos`. */
const codeAt = (bytes: Buffer, pos: number): number =>
  parseInt(bytes.toString('latin1', pos + 2, pos + ESCAPE_BYTES), 16)

const isSurrogate = (code: number): boolean => code >= 0xd800 && code < 0xe000

/** Matches bytes of numbers, `true`, `false` and `null`. */
const isWordByte = (byte: number | undefined): boolean =>
  byte !== undefined &&
  ((byte >= 0x30 && byte <= 0x39) ||
    (byte >= 0x61 && byte <= 0x7a) ||
    byte === 0x2b ||
    byte === 0x2d ||
    byte === 0x2e ||
    byte === 0x45)

/** Formats bytes like Go's `%q`, without the quotes; invalid UTF-8 is escaped byte by byte. */
function quotedBytes(bytes: Buffer): string {
  let out = ''
  for (let pos = 0; pos < bytes.length;) {
    const length = [1, 2, 3, 4].find((count) => isUtf8(bytes.subarray(pos, pos + count))) ?? 0
    out +=
      length === 0
        ? `\\x${bytes[pos]!.toString(16)}`
        : quotedCharacter(bytes.toString('utf8', pos, Math.min(pos + length, bytes.length)))
    pos += Math.max(length, 1)
  }
  return out
}
