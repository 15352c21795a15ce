// Decodes header values. They arrive with one code unit per byte; by convention the bytes are UTF-8.

import { quotedCharacter } from '../../base/index.ts'

/** Replaces invalid UTF-8 by U+FFFD. */
export function headerText(value: string): string {
  for (let i = 0; i < value.length; i++) {
    if (value.charCodeAt(i) > 0x7f) return Buffer.from(value, 'latin1').toString('utf8')
  }
  return value
}

/** Matches a character in UTF-8, or else a single byte. */
const CHARACTER = new RegExp(
  [
    '[\\x00-\\x7f]',
    '[\\xc2-\\xdf][\\x80-\\xbf]',
    '(?:\\xe0[\\xa0-\\xbf]|[\\xe1-\\xec\\xee\\xef][\\x80-\\xbf]|\\xed[\\x80-\\x9f])[\\x80-\\xbf]',
    '(?:\\xf0[\\x90-\\xbf]|[\\xf1-\\xf3][\\x80-\\xbf]|\\xf4[\\x80-\\x8f])[\\x80-\\xbf]{2}',
    '[\\x80-\\xff]',
  ].join('|'),
  'g',
)

/** Quotes a value like Go's `%q`, which etcd's error messages use. */
export const quoteHeaderValue = (value: string): string => `"${value.replace(CHARACTER, escaped)}"`

function escaped(bytes: string): string {
  const unit = bytes.charCodeAt(0)
  return bytes.length === 1 && unit >= 0x80 ? `\\x${unit.toString(16)}` : quotedCharacter(headerText(bytes))
}
