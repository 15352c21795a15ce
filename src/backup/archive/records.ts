// Records of a log. Integers are little-endian; checksums are CRC-32C.
//
//   0    u32   bytes of the payload
//   4    u8    kind
//   5    u8    0xb5
//   6    u48   time at which the archiver learned of it, ms since 1970
//   12   u32   checksum of the 12 bytes before
//   16         payload
//   ...  u32   checksum of the payload
//
// The head has a checksum of its own, so that a corrupt payload costs one record, and a corrupt head the bytes up to
// the next intact one.

import { crc32c } from '@node-rs/crc32'
import { bufferOf } from '../../base/index.ts'
import type { ByteSource } from '../../storage/index.ts'

export const RecordKind = {
  /**
   * Start of a watch: JSON of `StartRecord`. It is the first record of each log, and is repeated wherever another
   * connection took over.
   */
  start: 1,
  /** etcdserverpb.WatchResponse as the server sent it. */
  events: 2,
  /** u64: newest revision of the cluster at that time; everything up to it has been logged. */
  seen: 3,
  /** All leases (lease-log.ts). */
  leases: 4,
  /** Changes of the leases (lease-log.ts). */
  leaseChanges: 5,
} as const

export interface ArchiveRecord {
  readonly kind: number
  readonly timeMs: number
  /** A view into the block that was read. */
  readonly payload: Uint8Array
  /** Position of the first byte in the file. */
  readonly position: number
}

/** Bytes that are not a valid record. */
export interface CorruptBytes {
  readonly position: number
  readonly sizeBytes: number
  /** Kind of the record if its head is intact. */
  readonly kind: number | undefined
  /** The last record is incomplete: it was being written. */
  readonly isCut: boolean
}

export type LogItem = ArchiveRecord | CorruptBytes

export interface LogSource extends ByteSource {
  /** Decrypts the records of an encrypted log. */
  readonly unseal?: (item: LogItem) => LogItem
}

export const isCorruption = (item: LogItem): item is CorruptBytes => !('payload' in item)

const HEAD_BYTES = 16
const TAIL_BYTES = 4
const MARK = 0xb5
const BLOCK_BYTES = 1024 * 1024

/** Returns the record in a new buffer, which the caller owns. */
export const encodeRecord = (kind: number, timeMs: number, payload: Uint8Array): Uint8Array => {
  const bytes = Buffer.allocUnsafe(HEAD_BYTES + payload.length + TAIL_BYTES)
  bytes.writeUInt32LE(payload.length, 0)
  bytes[4] = kind
  bytes[5] = MARK
  bytes.writeUIntLE(Math.floor(timeMs), 6, 6)
  bytes.writeUInt32LE(crc32c(bytes.subarray(0, 12)), 12)
  bytes.set(payload, HEAD_BYTES)
  bytes.writeUInt32LE(crc32c(payload), HEAD_BYTES + payload.length)
  return bytes
}

/**
 * Reads records in slices from `position`, which is the position of a record. Corruption is skipped and reported; a
 * record that was being written when its archiver was killed counts as corruption up to the end of the file.
 */
export async function* readRecords(
  source: LogSource,
  position = 0,
  blockBytes = BLOCK_BYTES,
): AsyncGenerator<LogItem[], void, undefined> {
  let block: Buffer = Buffer.alloc(0)
  let start = position
  let at = 0
  let fileEnd = source.sizeBytes
  /** Position at which unreadable bytes started. */
  let lostFrom: number | undefined
  let isCut = false
  while (start + at < fileEnd) {
    const items: LogItem[] = []
    let wanted = HEAD_BYTES
    while (at + HEAD_BYTES <= block.length) {
      const sizeBytes = headAt(block, at)
      if (sizeBytes === undefined) {
        if (lostFrom === undefined) [lostFrom, isCut] = [start + at, false]
        at = nextMark(block, at + 1)
        continue
      }
      const end = at + HEAD_BYTES + sizeBytes + TAIL_BYTES
      if (end > block.length && start + end <= fileEnd) {
        wanted = end - at
        break
      }
      if (end > block.length) {
        // The record reaches beyond the end of the file. Keep searching: within corrupt bytes, this header may be only
        // a piece of some payload.
        if (lostFrom === undefined) [lostFrom, isCut] = [start + at, true]
        at = nextMark(block, at + 1)
        continue
      }
      if (lostFrom !== undefined) {
        items.push({ position: lostFrom, sizeBytes: start + at - lostFrom, kind: undefined, isCut: false })
        lostFrom = undefined
      }
      items.push(itemAt(block, at, end, start))
      at = end
    }
    if (items.length > 0) yield source.unseal === undefined ? items : items.map(source.unseal)
    start += at
    at = 0
    const length = Math.min(Math.max(blockBytes, wanted), fileEnd - start)
    const read = await source.read(start, length)
    block = bufferOf(read)
    // The file is shorter than it was at the start: it has been truncated since.
    if (block.length < length) fileEnd = start + block.length
    if (block.length < HEAD_BYTES) break
  }
  if (lostFrom === undefined && start + at < fileEnd) [lostFrom, isCut] = [start + at, true]
  if (lostFrom !== undefined) yield [{ position: lostFrom, sizeBytes: fileEnd - lostFrom, kind: undefined, isCut }]
}

/** Size of the payload in bytes; undefined if there is no valid head. */
const headAt = (block: Buffer, at: number): number | undefined =>
  block[at + 5] === MARK && crc32c(block.subarray(at, at + 12)) === block.readUInt32LE(at + 12)
    ? block.readUInt32LE(at)
    : undefined

/** Returns the next position at which a record header may start. Stops where the block has no room for a whole one. */
const nextMark = (block: Buffer, from: number): number => {
  const mark = block.indexOf(MARK, from + 5)
  return Math.min(mark < 0 ? Infinity : mark - 5, Math.max(from, block.length - HEAD_BYTES + 1))
}

const itemAt = (block: Buffer, at: number, end: number, start: number): LogItem => {
  const payload = block.subarray(at + HEAD_BYTES, end - TAIL_BYTES)
  const kind = block[at + 4]!
  const position = start + at
  if (crc32c(payload) !== block.readUInt32LE(end - TAIL_BYTES)) {
    return { position, sizeBytes: end - at, kind, isCut: false }
  }
  return { kind, timeMs: block.readUIntLE(at + 6, 6), payload, position }
}

/** Point in a history at which a watch started. */
export interface StartRecord {
  readonly format: 1
  /** Cluster ID, in hexadecimal. */
  readonly cluster: string
  /** The events that follow are of later revisions than this one. */
  readonly after: number
}

export const encodeStartRecord = (start: StartRecord): Uint8Array => Buffer.from(JSON.stringify(start))

/** Returns undefined if the payload is malformed or has an unknown format number. */
export const decodeStartRecord = (payload: Uint8Array): StartRecord | undefined => {
  try {
    const start = JSON.parse(Buffer.from(payload).toString()) as Partial<StartRecord> | null
    const { format, cluster, after } = start ?? {}
    if (format !== 1 || typeof cluster !== 'string' || !Number.isSafeInteger(after)) return undefined
    return { format, cluster, after: after! }
  } catch {
    return undefined
  }
}

export const encodeSeenRevision = (revision: number): Uint8Array => {
  const bytes = Buffer.alloc(8)
  bytes.writeBigUInt64LE(BigInt(revision))
  return bytes
}
