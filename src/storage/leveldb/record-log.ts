// Reads and writes LevelDB's record files: its logs and its MANIFEST.
//
//   A file is blocks of 32 KiB, the last one cut short. A block holds fragments; fewer than 7 bytes at its end
//   are filler.
//
//   fragment, offset  size  content
//   0                 4     CRC-32C of type and data, masked; little-endian, as all here
//   4                 2     length of the data
//   6                 1     type: 1 the whole record, 2 its first part, 3 a middle one, 4 the last
//   7                       data
//
// LevelDB itself skips a corrupt part of its log and continues after it, so a record may be missing between others.

import { crc32c } from '@node-rs/crc32'

const BLOCK_BYTES = 32 * 1024
const HEAD_BYTES = 7
const FragmentType = { none: 0, whole: 1, first: 2, middle: 3, last: 4 } as const

export interface LogRecord {
  /** Fragments of the record, views of the file. */
  readonly parts: readonly Uint8Array[]
  readonly endOffset: number
}

interface RecordLog {
  /** All complete records from the start of the file. */
  readonly records: readonly LogRecord[]
  /**
   * Content after the last record. `nothing`; `torn`: the beginning of a record, or zeros, as a crash during a write
   * leaves it; `corrupt`: anything else, and complete records may follow.
   */
  readonly rest: 'nothing' | 'torn' | 'corrupt'
}

/** Reads records up to the first corruption. */
export const readRecordLog = (file: Uint8Array): RecordLog => {
  const records: LogRecord[] = []
  return { records, rest: visitRecords(file, (record) => records.push(record)) }
}

/** Like `readRecordLog`, without keeping the records. */
export const visitRecords = (file: Uint8Array, visit: (record: LogRecord) => void): RecordLog['rest'] => {
  const view = new DataView(file.buffer, file.byteOffset, file.length)
  let open: Uint8Array[] | undefined

  for (let at = 0; at < file.length;) {
    const blockEnd = Math.min(file.length, at - (at % BLOCK_BYTES) + BLOCK_BYTES)
    if (blockEnd - at < HEAD_BYTES) {
      if (blockEnd === file.length && file.length % BLOCK_BYTES !== 0) return 'torn'
      at = blockEnd
      continue
    }
    const length = view.getUint16(at + 4, true)
    const type = file[at + 6]!
    const next = at + HEAD_BYTES + length
    if (next > blockEnd) return blockEnd === file.length ? 'torn' : 'corrupt'
    if (type === FragmentType.none && length === 0) return isZero(file, at) ? 'torn' : 'corrupt'
    if (unmaskCrc(view.getUint32(at, true)) !== crc32c(file.subarray(at + 6, next))) return 'corrupt'

    const isStart = type === FragmentType.whole || type === FragmentType.first
    if (type > FragmentType.last || isStart !== (open === undefined)) return 'corrupt'
    open ??= []
    open.push(file.subarray(at + HEAD_BYTES, next))
    at = next
    if (type !== FragmentType.whole && type !== FragmentType.last) continue
    visit({ parts: open, endOffset: at })
    open = undefined
  }
  return open === undefined ? 'nothing' : 'torn'
}

/** Returns a file with one record, which must not be empty. */
export const fileOfRecord = (record: Uint8Array): Uint8Array => {
  const dataBytes = BLOCK_BYTES - HEAD_BYTES
  const count = Math.ceil(record.length / dataBytes)
  const file = Buffer.alloc(record.length + count * HEAD_BYTES)
  const { whole, first, middle, last } = FragmentType
  for (let i = 0; i < count; i++) {
    const data = record.subarray(i * dataBytes, (i + 1) * dataBytes)
    const block = file.subarray(i * BLOCK_BYTES, (i + 1) * BLOCK_BYTES)
    block.writeUint16LE(data.length, 4)
    block[6] = count === 1 ? whole : i === 0 ? first : i === count - 1 ? last : middle
    block.set(data, HEAD_BYTES)
    const sum = crc32c(block.subarray(6))
    block.writeUint32LE((((sum >>> 15) | (sum << 17)) + MASK_DELTA) >>> 0)
  }
  return file
}

const MASK_DELTA = 0xa282ead8

/** Recovers a CRC from its stored form. LevelDB masks CRCs, because it also checksums data that contains CRCs. */
export const unmaskCrc = (masked: number): number => {
  const turned = (masked - MASK_DELTA) >>> 0
  return ((turned >>> 17) | (turned << 15)) >>> 0
}

const isZero = (file: Uint8Array, start: number): boolean => {
  for (let at = start; at < file.length; at++) if (file[at] !== 0) return false
  return true
}
