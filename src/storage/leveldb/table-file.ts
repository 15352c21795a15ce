// Checks a table of LevelDB (`*.ldb`). LevelDB reads tables without verifying their checksums (classic-level has no
// option for it), and may crash or omit rows when a byte is wrong.
//
//   blocks of rows, a filter, a block that names the filter, the index, and 48 bytes:
//     handles (offset and size, varints) of the block that names the filter and of the index; zeros up to 40 bytes
//     0xdb4775248b80fb57, little-endian
//   after each block: 1 byte compression (0 none, 1 snappy), 4 bytes CRC-32C of block and that byte, masked
//   an index consists of entries, then u32 offsets of some entries, then their count as u32
//     entry: bytes shared with the key before, further bytes of the key, bytes of the value: varints; key;
//            value: handle of a block

import { crc32c } from '@node-rs/crc32'
import { ByteReader, MalformedFile } from './byte-reader.ts'
import { unmaskCrc } from './record-log.ts'
import { uncompress } from './snappy.ts'

const FOOTER_BYTES = 48
const MAGIC = 0xdb4775248b80fb57n
const TRAILER_BYTES = 5
/** Bytes to check in one step: about a quarter of a millisecond. */
const STEP_BYTES = 256 * 1024
const Compression = { none: 0, snappy: 1 } as const

interface BlockHandle {
  readonly offset: number
  readonly size: number
}

/**
 * Checks every byte that LevelDB reads. Yields after each step, so that a running member can do other work.
 * @throws MalformedFile with the first corrupt part.
 */
export function* checkTableSteps(file: Uint8Array): Generator<void, void> {
  const footerStart = file.length - FOOTER_BYTES
  if (footerStart < 0) throw new MalformedFile('cut short')
  const view = new DataView(file.buffer, file.byteOffset, file.length)
  if (view.getBigUint64(file.length - 8, true) !== MAGIC) throw new MalformedFile('corrupt end')
  const block = ({ offset, size }: BlockHandle): Uint8Array => {
    const end = offset + size
    if (end + TRAILER_BYTES > footerStart) throw new MalformedFile(`corrupt handle of a block: ${offset}`)
    if (unmaskCrc(view.getUint32(end + 1, true)) !== crc32c(file.subarray(offset, end + 1)))
      throw new MalformedFile(`corrupt block at offset ${offset}`)
    return file.subarray(offset, end + 1)
  }
  const footer = new ByteReader(file, footerStart)
  const filters = readHandle(footer)
  let stepBytes = 0
  for (const handle of [filters, readHandle(footer)]) {
    for (const named of handlesIn(block(handle))) {
      if ((stepBytes += block(named).length) < STEP_BYTES) continue
      stepBytes = 0
      yield
    }
  }
}

const readHandle = (reader: ByteReader): BlockHandle => ({ offset: reader.varint(), size: reader.varint() })

/** Yields the block handles that an index block lists. The last byte of `block` is its compression type. */
function* handlesIn(block: Uint8Array): Generator<BlockHandle, void> {
  const compression = block[block.length - 1]
  const stored = block.subarray(0, -1)
  if (compression !== Compression.none && compression !== Compression.snappy)
    throw new MalformedFile(`unknown compression ${compression}`)
  const bytes = compression === Compression.snappy ? uncompress(stored) : stored
  const countAt = bytes.length - 4
  if (countAt < 0) throw new MalformedFile('index cut short')
  const count = new DataView(bytes.buffer, bytes.byteOffset, bytes.length).getUint32(countAt, true)
  const end = countAt - 4 * count
  if (end < 0) throw new MalformedFile('index cut short')
  const entries = new ByteReader(bytes.subarray(0, end))
  while (!entries.isAtEnd) {
    entries.varint()
    const keyBytes = entries.varint()
    const valueBytes = entries.varint()
    entries.take(keyBytes)
    yield readHandle(new ByteReader(entries.take(valueBytes)))
  }
}
