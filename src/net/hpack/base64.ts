// Validation of `-bin` header values: base64, with or without padding.

const EQUALS = 0x3d
const DIGITS = new Uint8Array(256)
for (const digit of 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/') DIGITS[digit.charCodeAt(0)] = 1

/**
 * Returns the position of the first invalid character, counted like Go's decoder, whose error message names it; -1 for
 * valid base64. Padding is expected exactly when the length is a multiple of four.
 */
export function corruptBase64At(value: string): number {
  const { length } = value
  let pos = 0
  while (pos < length && DIGITS[value.charCodeAt(pos)] === 1) pos++
  const digits = pos % 4
  if (pos === length) return digits === 1 ? pos - 1 : -1
  if (length % 4 !== 0 || digits < 2 || value.charCodeAt(pos) !== EQUALS) return pos
  if (digits === 2) {
    if (value.charCodeAt(pos + 1) !== EQUALS) return pos
    pos++
  }
  return pos + 1 === length ? -1 : pos + 1
}
