// Decodes a text file as editors and shells save it.

/**
 * Returns the text of a file in UTF-8 or UTF-16, with `\n` for every line end. Byte order marks are dropped at the
 * start of each line, since `cat` joins files with theirs. Invalid bytes become U+FFFD.
 */
export function decodeTextFile(bytes: Uint8Array): string {
  const order = utf16Order(bytes)
  const units = Buffer.from(order ? bytes.subarray(0, bytes.length & ~1) : bytes)
  const text = (order === 'be' ? units.swap16() : units).toString(order && 'utf16le')
  // A file that was converted for Windows twice has \r\r\n.
  return text.replace(/\r\r?\n|\r/g, '\n').replace(/^\ufeff+/gm, '')
}

/** Recognises UTF-16 by its byte order mark, or else by two characters of Latin-1 at its start. */
export function utf16Order([a, b, c, d]: Uint8Array): 'le' | 'be' | undefined {
  if ((a === 0xff && b === 0xfe) || (a && b === 0 && c && d === 0)) return 'le'
  return (a === 0xfe && b === 0xff) || (a === 0 && b && c === 0 && d) ? 'be' : undefined
}
