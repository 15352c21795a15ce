// Encodes any key as printable ASCII that needs no escapes in JSON. All other bytes, `"`, `\` and `%` become `%XX`.

import { type Key, keyOf } from './bytes.ts'

const SPECIAL = /[^ !#$&-[\]-~]/
const SPECIALS = new RegExp(SPECIAL, 'g')

const escapeByte = (byte: string): string => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`

export const escapeKey = (key: Key): string => (SPECIAL.test(key) ? key.replace(SPECIALS, escapeByte) : key)

/** Reverses `escapeKey`; other characters stand for their UTF-8. Undefined if a `%` lacks its two digits. */
export function unescapeKey(text: string): Key | undefined {
  if (!SPECIAL.test(text)) return text as Key
  if (/%(?![\da-f]{2})/i.test(text)) return undefined
  return keyOf(Buffer.from(text)).replace(/%(..)/g, (_, hex: string) => String.fromCharCode(parseInt(hex, 16))) as Key
}
