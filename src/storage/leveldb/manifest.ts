// LevelDB's MANIFEST: a record file of changes, which together list the files of a store.
//
//   a change has fields, each a tag and its values (numbers are varints, texts have a length prefix)
//   1 comparator: text          4 last sequence: number               7 new table: level, number, size, smallest key,
//                                                                       largest key
//   2 log: number               5 compaction pointer: level, text     9 previous log: number
//   3 next file: number         6 removed table: level, number

import { concatBytes } from '../../base/index.ts'
import { ByteReader, MalformedFile } from './byte-reader.ts'
import { fileOfRecord, visitRecords } from './record-log.ts'

export interface Table {
  readonly level: number
  readonly number: number
  readonly sizeBytes: number
  /** The table's first and last key, each with LevelDB's suffix of type and sequence number. */
  readonly smallest: Uint8Array
  readonly largest: Uint8Array
}

export interface StoreFiles {
  /** Logs from this number on hold rows that are in no table; 0 before the first one. */
  readonly logNumber: number
  /** An older log that is still in use; 0 for none. */
  readonly previousLogNumber: number
  readonly nextFileNumber: number
  /** Sequence number of the newest row in the tables, or a later one. */
  readonly lastSequence: number
  readonly tables: readonly Table[]
}

/**
 * Returns the files that a MANIFEST lists. Records are handled one by one: an earlier release may have left very many.
 * @throws MalformedFile
 */
export const readManifest = (file: Uint8Array): StoreFiles => {
  let logNumber = 0
  let previousLogNumber = 0
  let nextFileNumber = 0
  let lastSequence = 0
  const tables = new Map<string, Table>()
  let end = 0
  const rest = visitRecords(file, ({ parts, endOffset }) => {
    end = endOffset
    const change = new ByteReader(concatBytes(parts))
    const text = (): Uint8Array => change.take(change.varint())
    const added: Table[] = []
    while (!change.isAtEnd) {
      const tag = change.varint()
      if (tag === 1) text()
      else if (tag === 2) logNumber = change.varint()
      else if (tag === 3) nextFileNumber = change.varint()
      else if (tag === 4) lastSequence = change.varint()
      else if (tag === 5) {
        change.varint()
        text()
      } else if (tag === 6) tables.delete(`${change.varint()}/${change.varint()}`)
      else if (tag === 7) {
        const [level, number, sizeBytes] = [change.varint(), change.varint(), change.varint()]
        added.push({ level, number, sizeBytes, smallest: text(), largest: text() })
      } else if (tag === 9) previousLogNumber = change.varint()
      else throw new MalformedFile(`unknown field ${tag}`)
    }
    // Within one change additions win over removals, in any order.
    for (const table of added) tables.set(`${table.level}/${table.number}`, table)
  })
  // A torn last record is accepted: its change never took effect, so the earlier files still exist. If one does not,
  // the check of the store reports it as missing.
  if (rest === 'corrupt' || end === 0) throw new MalformedFile(`corrupt at offset ${end}`)
  return { logNumber, previousLogNumber, nextFileNumber, lastSequence, tables: [...tables.values()] }
}

/** Returns a MANIFEST that lists the same files, with all tables in level 0. */
export const manifestWithOneLevel = (files: StoreFiles): Uint8Array => {
  const fields = [
    varints(2, files.logNumber, 9, files.previousLogNumber, 3, files.nextFileNumber, 4, files.lastSequence),
  ]
  for (const { number, sizeBytes, smallest, largest } of files.tables)
    fields.push(varints(7, 0, number, sizeBytes, smallest.length), smallest, varints(largest.length), largest)
  return fileOfRecord(concatBytes(fields))
}

const varints = (...numbers: number[]): Uint8Array => {
  const bytes: number[] = []
  for (let rest of numbers) {
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes.push(0x80 + (rest % 0x80))
    bytes.push(rest)
  }
  return Uint8Array.from(bytes)
}
