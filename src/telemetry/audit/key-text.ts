// Keys in audit lines. A key of up to `KEY_BYTES_MAX` is exact, in the form of `escapeKey`. A longer one is cut:
//
//   its first KEY_BYTES_MAX bytes, escaped   %~   its length   :   its SHA-256 in hex
//
// No exact key contains `%~`, so a client cannot make one look like a cut one.

import { createHash } from 'node:crypto'
import { type Key, escapeKey, keyOf, unescapeKey } from '../../base/index.ts'

/** A longer key is cut, and followed by its length and SHA-256. */
export const KEY_BYTES_MAX = 1024
const CUT = '%~'

/** A key parsed from an audit line. If `isCut`, `head` is only its beginning. */
export interface LoggedKey {
  readonly head: Key
  readonly isCut: boolean
}

export function keyText(key: Key | Uint8Array): string {
  const isText = typeof key === 'string'
  const head = escapeKey(isText ? (key.slice(0, KEY_BYTES_MAX) as Key) : keyOf(key.subarray(0, KEY_BYTES_MAX)))
  if (key.length <= KEY_BYTES_MAX) return head
  const hash = createHash('sha256').update(isText ? Buffer.from(key, 'latin1') : key)
  return `${head}${CUT}${key.length}:${hash.digest('hex')}`
}

/** Reverses `keyText`; undefined if the text is not a valid encoding of a key. */
export function parseKeyText(text: string): LoggedKey | undefined {
  const pos = text.indexOf(CUT)
  const head = unescapeKey(pos < 0 ? text : text.slice(0, pos))
  return head === undefined ? undefined : { head, isCut: pos >= 0 }
}
