// Decodes a text file as editors and shells save it. The byte order mark picks the encoding, and a file without one is
// UTF-8. Nothing is guessed, since a wrong guess would give a wrong password or key.

import { type ParseResult, parseFailure, parseSuccess } from './parsed.ts'

/** Cause for a text with a zero. UTF-16 without a mark is mostly valid UTF-8, with a zero beside each letter. */
export const ZERO_BYTES = 'has zero bytes: it is binary, UTF-32, or UTF-16 without a byte order mark; save it as UTF-8'

const encodingOf = ([a, b]: Uint8Array): string =>
  a === 0xff && b === 0xfe ? 'UTF-16LE' : a === 0xfe && b === 0xff ? 'UTF-16BE' : 'UTF-8'

const decode = (bytes: Uint8Array, fatal: boolean): string =>
  new TextDecoder(encodingOf(bytes), { fatal }).decode(bytes)

/** Returns the text of a file in which every byte counts. The cause of a failure follows the file's name in a sentence. */
export function decodeStrictly(bytes: Uint8Array): ParseResult<string> {
  try {
    const text = decode(bytes, true)
    return text.includes('\0') ? parseFailure(ZERO_BYTES) : parseSuccess(text)
  } catch {
    const lines = linesOf(decode(bytes, false))
    if (lines.some((line) => line.includes('\0'))) return parseFailure(ZERO_BYTES)
    const line = lines.findIndex((text) => text.includes('\ufffd')) + 1
    return parseFailure(`is not valid ${encodingOf(bytes)} in line ${line}; save it as UTF-8`)
  }
}

/**
 * Returns the text of a file whose content is ASCII, but whose comments may be in Latin-1, such as PEM. Invalid bytes
 * become U+FFFD, and every line end `\n`.
 */
export const decodeTextFile = (bytes: Uint8Array): string => linesOf(decode(bytes, false)).join('\n')

/**
 * Splits at any system's line ends. A file that was converted for Windows twice has \r\r\n. Byte order marks are dropped
 * at the start of each line, since `cat` joins files with theirs.
 */
export const linesOf = (text: string): string[] =>
  text.split(/\r{0,2}\n|\r/).map((line) => line.replace(/^\ufeff+/, ''))
