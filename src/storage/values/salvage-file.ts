// Finds the records of a value file that may be corrupt, as may its index (file-format.ts).
//
// With an intact index, every record has its offset, its number and its hint. Otherwise the value file is searched for
// intact records. The entries for the gaps between them are guessed, from the corrupt index or from the corrupt
// records, and count only if the index that results has the checksum in the file's row.

import { crc32c } from '@node-rs/crc32'
import {
  type FileExtent,
  HEAD_BYTES,
  type HintExtractor,
  type Row,
  encodeEntry,
  recordOrEntryEnd,
  keyEnd,
  readRecord,
  checksumSeedAt,
} from './file-format.ts'

/** Keys of records are revisions: 8 bytes, `_`, 8 bytes, and one more for a list of dead revisions. */
const KEY_BYTES = [17, 18]
const SEPARATOR_AT = HEAD_BYTES + 8
const SEPARATOR = 0x5f

export interface FileBytes {
  readonly number: number
  /** Bytes of the value file, as many as the extent says; unreadable parts are zeros. */
  readonly values: Buffer
  readonly index: Buffer
  /** Extent from the file's row; undefined without the catalogue. */
  readonly extent: FileExtent | undefined
}

/** One record, or a gap of unknown records. */
export interface SalvagedRecordOrGap {
  readonly start: number
  readonly end: number
  /** Range [first, end) of its record numbers. Undefined once a gap has hidden an unknown number of records. */
  readonly records: readonly [number, number] | undefined
  /** Key and hint of the record; undefined for a gap. */
  readonly entry: Row | undefined
}

/** An intact record or a corrupt gap, with its index entries. For a gap they are guessed from both files. */
interface Part {
  readonly start: number
  readonly end: number
  readonly isGap: boolean
  readonly fromIndex: Buffer | undefined
  readonly fromValues: Buffer | undefined
}

export function salvageRecords(file: FileBytes, hintOf: HintExtractor): SalvagedRecordOrGap[] {
  const { extent, index } = file
  const isRight = (bytes: Buffer): boolean => bytes.length === extent?.indexBytes && crc32c(bytes) === extent.indexCrc
  const stored = index.subarray(0, extent?.indexBytes)
  if (isRight(stored)) return piecesOfIndex(stored)
  const parts = partsOf(file, hintOf)
  for (const [first, second] of [
    ['fromIndex', 'fromValues'],
    ['fromValues', 'fromIndex'],
  ] as const) {
    const guess = Buffer.concat(parts.flatMap((part) => part[first] ?? part[second] ?? []))
    if (isRight(guess)) return piecesOfIndex(guess)
  }
  let record: number | undefined = 0
  return parts.map(({ start, end, isGap, fromIndex, fromValues }): SalvagedRecordOrGap => {
    const entries = fromValues ?? fromIndex
    const first = record
    record = first === undefined || entries === undefined ? undefined : first + piecesOfIndex(entries).length
    const records = record === undefined ? undefined : ([first!, record] as const)
    return { start, end, records, entry: isGap ? undefined : rowAt(fromValues!, 0) }
  })
}

const rowAt = (bytes: Buffer, at: number): Row => ({
  key: bytes.subarray(at + HEAD_BYTES, keyEnd(bytes, at)),
  value: bytes.subarray(keyEnd(bytes, at), recordOrEntryEnd(bytes, at)),
})

function piecesOfIndex(index: Buffer): SalvagedRecordOrGap[] {
  const pieces: SalvagedRecordOrGap[] = []
  for (let at = 0, start = 0; at < index.length; at = recordOrEntryEnd(index, at)) {
    const end = start + index.readUInt32BE(at)
    pieces.push({ start, end, records: [pieces.length, pieces.length + 1], entry: rowAt(index, at) })
    start = end
  }
  return pieces
}

function partsOf({ number, values, index }: FileBytes, hintOf: HintExtractor): Part[] {
  const recordAt = (at: number): Row | undefined =>
    values[at + SEPARATOR_AT] === SEPARATOR && KEY_BYTES.includes(keyEnd(values, at) - at - HEAD_BYTES)
      ? readRecord(values, at, recordOrEntryEnd(values, at), checksumSeedAt(number, at))
      : undefined
  const parts: Part[] = []
  for (let start = 0, indexAt = 0; start < values.length; start = parts.at(-1)!.end) {
    const row = recordAt(start)
    let end = row === undefined ? start + 1 : recordOrEntryEnd(values, start)
    if (row === undefined) while (end < values.length && recordAt(end) === undefined) end++
    const fromValues =
      row === undefined ? entriesOfCorrupt(values.subarray(start, end), hintOf) : encodeEntry(row, hintOf(row))
    const fromIndex = row === undefined ? entriesFor(index.subarray(indexAt), end - start) : undefined
    parts.push({ start, end, isGap: row === undefined, fromIndex, fromValues })
    indexAt += (fromValues ?? fromIndex)?.length ?? index.length
  }
  return parts
}

/** Returns the leading entries of `index` whose records add up to exactly `recordBytes`; undefined if none do. */
function entriesFor(index: Buffer, recordBytes: number): Buffer | undefined {
  let [at, left] = [0, recordBytes]
  for (; left > 0 && at + HEAD_BYTES <= index.length; at = recordOrEntryEnd(index, at)) {
    if (!KEY_BYTES.includes(keyEnd(index, at) - at - HEAD_BYTES)) return undefined
    left -= index.readUInt32BE(at)
  }
  return left === 0 && at <= index.length ? index.subarray(0, at) : undefined
}

/** Builds index entries from corrupt records, ignoring their checksums. Undefined if they cannot be parsed. */
function entriesOfCorrupt(records: Buffer, hintOf: HintExtractor): Buffer | undefined {
  const entries: Buffer[] = []
  try {
    for (let at = 0; at < records.length; at = recordOrEntryEnd(records, at)) {
      const row = rowAt(records, at)
      if (recordOrEntryEnd(records, at) > records.length || !KEY_BYTES.includes(row.key.length)) return undefined
      entries.push(encodeEntry(row, hintOf(row)))
    }
  } catch {
    // Parsing corrupt bytes can throw many kinds of errors. Each means that no entries can be built.
    return undefined
  }
  return Buffer.concat(entries)
}
