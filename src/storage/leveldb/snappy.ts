// Decompresses Snappy blocks, which hold the index of a LevelDB table; blocks of rows are not decompressed here. (The
// packages in plain JavaScript have had no release for years; the others bring a second native library beside LevelDB's
// own.)
//
//   length of the result, varint; then elements, whose lowest two bits tell the kind:
//   0  literal: length - 1 in the other six bits; 60 to 63 there mean that it follows in 1 to 4 bytes
//   1  copy: length - 4 in three bits, distance in the upper three and another byte
//   2  copy: length - 1 in six bits, distance in two bytes
//   3  copy: length - 1 in six bits, distance in four bytes

import { ByteReader, MalformedFile } from './byte-reader.ts'

/** Longer results are refused before memory is allocated for them. */
const RESULT_BYTES_MAX = 64 * 1024 * 1024

/** @throws MalformedFile */
export const uncompress = (bytes: Uint8Array): Uint8Array => {
  const source = new ByteReader(bytes)
  const size = source.varint()
  if (size > RESULT_BYTES_MAX) throw new MalformedFile('too long')
  const result = new Uint8Array(size)
  let end = 0
  const number = (byteCount: number): number =>
    source.take(byteCount).reduce((sum, byte, i) => sum + byte * 2 ** (8 * i), 0)
  while (!source.isAtEnd) {
    const tag = number(1)
    const upper = tag >> 2
    if ((tag & 3) === 0) {
      const literal = source.take(1 + (upper < 60 ? upper : number(upper - 59)))
      if (literal.length > size - end) throw new MalformedFile('longer than it says')
      result.set(literal, end)
      end += literal.length
      continue
    }
    const length = (tag & 3) === 1 ? 4 + (upper & 7) : 1 + upper
    const distance = (tag & 3) === 1 ? (tag >> 5) * 256 + number(1) : number((tag & 3) === 2 ? 2 : 4)
    if (distance === 0 || distance > end || length > size - end) throw new MalformedFile('repeats what is not there')
    // A copy may overlap its own output.
    for (let i = 0; i < length; i++, end++) result[end] = result[end - distance]!
  }
  if (end !== size) throw new MalformedFile('shorter than it says')
  return result
}
