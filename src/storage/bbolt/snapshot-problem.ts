// Tells an operator why a file is not a whole snapshot: by its size, its first bytes, and the size that the database
// states.

import type { ByteSource } from './byte-source.ts'
import { declaredDatabaseBytes } from './reader.ts'
import { SECTOR_BYTES, TRAILER_BYTES } from './trailer.ts'

/** First bytes of compressed files and archives. */
const FORMATS: readonly (readonly [name: string, start: string, at?: number])[] = [
  ['gzipped', '1f8b'],
  ['compressed with zstd', '28b52ffd'],
  ['compressed with xz', 'fd377a585a00'],
  ['compressed with bzip2', '425a68'],
  ['compressed with lz4', '04224d18'],
  ['a zip archive', '504b0304'],
  ['a zip archive', '504b0506'],
  ['a 7z archive', '377abcaf271c'],
  ['a tar archive', '7573746172', 257],
]
const HEAD_BYTES = 512
/** Magic number in the first page of a database. */
const MAGIC = { at: 16, hex: 'edda0ced' }
const SHOWN_CHARACTERS = 40

/**
 * Describes the problem in one line, without the path. Returns undefined if size and first bytes fit a snapshot or a
 * copy of a database.
 */
export const snapshotProblem = async (source: ByteSource): Promise<string | undefined> => {
  const { sizeBytes } = source
  if (sizeBytes === 0) return 'the file is empty'
  const stated = await declaredDatabaseBytes(source)
  if (stated === undefined) return problemOfHead(Buffer.from(await source.read(0, HEAD_BYTES)))
  const behindSectors = sizeBytes % SECTOR_BYTES
  // A snapshot ends with a hash, and a plain database does not. Both may have unused space after the last page.
  if (sizeBytes >= stated && (behindSectors === 0 || behindSectors === TRAILER_BYTES)) return undefined
  const whole = stated + TRAILER_BYTES
  return sizeBytes < whole
    ? `cut short: ${sizeBytes} of ${whole} bytes`
    : `not as it was saved: ${sizeBytes} bytes instead of ${whole}`
}

const problemOfHead = (head: Buffer): string | undefined => {
  const hex = head.toString('hex')
  if (hex.startsWith(MAGIC.hex, 2 * MAGIC.at))
    return head.length < HEAD_BYTES ? `cut short: ${head.length} bytes` : undefined
  const [format] = FORMATS.find(([, start, at = 0]) => hex.startsWith(start, 2 * at)) ?? []
  if (format !== undefined) return `${format}: unpack it first`
  const start = head.toString('utf8').trimStart().slice(0, SHOWN_CHARACTERS).trimEnd()
  if (start.startsWith('quorate sealed')) return 'encrypted: make a plain copy with quorate decrypt first'
  const isText = start !== '' && !/[\p{Cc}\ufffd]/u.test(start.replaceAll(/\s/g, ''))
  return isText ? `not a snapshot: it begins with ${JSON.stringify(start)}` : 'not a snapshot'
}
