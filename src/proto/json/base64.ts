// Decodes bytes in JSON: base64 with either alphabet, with or without padding, as leniently as Go.

const STANDARD = /^[A-Za-z0-9+/]*$/
const URL_SAFE = /^[A-Za-z0-9_-]*$/

/** Returns undefined if `text` is not valid base64. */
export function decodeBase64(text: string): Uint8Array | undefined {
  const isUrlSafe = text.includes('-') || text.includes('_')
  const isPadded = text.length % 4 === 0
  // Go counts line ends in the length above, and ignores them otherwise.
  const symbols = text.replaceAll('\r', '').replaceAll('\n', '')
  const padding = !isPadded ? 0 : symbols.endsWith('==') ? 2 : symbols.endsWith('=') ? 1 : 0
  const length = symbols.length - padding
  if (isPadded ? symbols.length % 4 !== 0 : length % 4 === 1) return undefined
  const bytes = Buffer.from(symbols, 'base64')
  if (bytes.length !== Math.floor((length * 3) / 4)) return undefined
  // Node.js accepts any character. Encoding the bytes again finds a wrong one far faster than a pattern does. Only the
  // last symbol needs the pattern, because its spare bits are lost.
  const last = Math.max(0, length - 1)
  const isSame = bytes.toString(isUrlSafe ? 'base64url' : 'base64').slice(0, last) === symbols.slice(0, last)
  return isSame && (isUrlSafe ? URL_SAFE : STANDARD).test(symbols.slice(last, length)) ? bytes : undefined
}
