// LevelDB's MANIFEST: a record file of changes, which together list the files of a store.
//
//   a change has fields, each a tag and its values (numbers are varints, texts have a length prefix)
//   1 comparator: text          4 last sequence: number               7 new table: level, number, size, smallest key,
//                                                                       largest key
//   2 log: number               5 compaction pointer: level, text     9 previous log: number
//   3 next file: number         6 removed table: level, number

import { concatBytes } from '../../base/index.js'
import { ByteReader, MalformedFile } from './byte-reader.js'
import { visitRecords } from './record-log.js'

export interface StoreFiles {
  /** Logs from this number on hold rows that are in no table; 0 before the first one. */
  readonly logNumber: number
  /** An older log that is still in use; 0 for none. */
  readonly previousLogNumber: number
  /** Number and size of each table. */
  readonly tables: readonly { readonly number: number; readonly sizeBytes: number }[]
}

/**
 * Keeps no records: a long run of an earlier release may have left very many.
 * @throws MalformedFile
 */
export const readManifest = (file: Uint8Array): StoreFiles => {
  let logNumber = 0
  let previousLogNumber = 0
  const tables = new Map<string, { number: number; sizeBytes: number }>()
  let end = 0
  const rest = visitRecords(file, ({ parts, endOffset }) => {
    end = endOffset
    const change = new ByteReader(concatBytes(parts))
    const text = (): Uint8Array => change.take(change.varint())
    const added: [string, { number: number; sizeBytes: number }][] = []
    while (!change.isAtEnd) {
      const tag = change.varint()
      if (tag === 1) text()
      else if (tag === 2) logNumber = change.varint()
      else if (tag === 3 || tag === 4) change.varint()
      else if (tag === 5) {
        change.varint()
        text()
      } else if (tag === 6) tables.delete(`${change.varint()}/${change.varint()}`)
      else if (tag === 7) {
        const level = change.varint()
        const table = { number: change.varint(), sizeBytes: change.varint() }
        text()
        text()
        added.push([`${level}/${table.number}`, table])
      } else if (tag === 9) previousLogNumber = change.varint()
      else throw new MalformedFile(`unknown field ${tag}`)
    }
    // Within one change additions win over removals, in any order.
    for (const [key, table] of added) tables.set(key, table)
  })
  // A change that was not completely written had no effect yet: the files from before still exist, or one is reported
  // missing.
  if (rest === 'corrupt' || end === 0) throw new MalformedFile(`corrupt at offset ${end}`)
  return { logNumber, previousLogNumber, tables: [...tables.values()] }
}
