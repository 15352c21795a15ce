// Keys and values as text that is safe for a terminal: no byte of a user's data can act as a control character.

import { isUtf8 } from 'node:buffer'
import { keyOf } from './bytes.ts'

const KEY_UNSAFE = /[%\p{C}\p{Zl}\p{Zp}]/gu
const VALUE_UNSAFE = /(?![\t\n])[\p{C}\p{Zl}\p{Zp}]/gu

/**
 * Writes each byte of an `unsafe` character as `mark` and two hex digits. If `bytes` is not valid UTF-8, all non-ASCII
 * bytes are escaped too.
 */
function escaped(bytes: Uint8Array, unsafe: RegExp, mark: string): string {
  const hex = (raw: Buffer): string => raw.toString('hex').toUpperCase().replace(/../g, `${mark}$&`)
  if (isUtf8(bytes)) return textOf(bytes).replace(unsafe, (character) => hex(Buffer.from(character)))
  const unsafeBytes = new RegExp(`${unsafe.source}|[\\x80-\\xff]`, 'gu')
  return keyOf(bytes).replace(unsafeBytes, (byte) => hex(Buffer.from(byte, 'latin1')))
}

/** Unlike `TextDecoder`, this keeps a byte order mark. */
const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString()

/** Returns a key in one line, with `%XX` for unsafe bytes, as `--escaped` reads it. */
export const printableKey = (key: Uint8Array): string => escaped(key, KEY_UNSAFE, '%')

/** Returns a value with its line breaks and tabs, and `\xXX` for unsafe bytes. */
export const printableValue = (value: Uint8Array): string => escaped(value, VALUE_UNSAFE, '\\x')
