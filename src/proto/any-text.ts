// Converts arbitrary bytes to a string and back without loss. etcd 3.5 and 3.6 accept names of users and roles that are
// not UTF-8, so their logs and databases may contain such names.
//
// A byte that is not part of a valid character becomes the unpaired surrogate 0xdc00 + byte. Strings from clients never
// contain unpaired surrogates, so the conversion is unambiguous.

import { isUtf8 } from 'node:buffer'
import { bufferOf } from '../base/index.ts'

const STRAY_BYTES = 0xdc00
const UNPAIRED = /[\udc80-\udcff]/u
/** Matches unpaired surrogates and what lies between them. */
const PARTS = /[\udc80-\udcff]|[^\udc80-\udcff]+/gu
const CHARACTER_SIZES = [1, 2, 3, 4]

export function decodeLosslessText(bytes: Uint8Array): string {
  const buffer = bufferOf(bytes)
  if (isUtf8(buffer)) return buffer.toString()
  const isCharacter = (pos: number, size: number): boolean =>
    pos + size <= buffer.length && isUtf8(buffer.subarray(pos, pos + size))
  let text = ''
  for (let pos = 0; pos < buffer.length;) {
    const size = CHARACTER_SIZES.find((count) => isCharacter(pos, count))
    text +=
      size === undefined ? String.fromCharCode(STRAY_BYTES + buffer[pos]!) : buffer.toString('utf8', pos, pos + size)
    pos += size ?? 1
  }
  return text
}

/** Reverses `decodeLosslessText`. Any other unpaired surrogate becomes U+FFFD. */
export function encodeLosslessText(text: string): Buffer {
  if (!UNPAIRED.test(text)) return Buffer.from(text)
  const parts = text.match(PARTS) ?? []
  return Buffer.concat(
    parts.map((part) => (UNPAIRED.test(part) ? Buffer.of(part.charCodeAt(0) - STRAY_BYTES) : Buffer.from(part))),
  )
}
