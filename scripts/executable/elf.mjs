// Makes a single executable application of Node.js' program, a 64-bit ELF file (man 5 elf). Nothing in the program moves;
// two segments are appended:
//
//   read, execute   the code of entry-code.mjs, with the new entry point
//   read, write     the table of segments, which has grown, and the note NODE_SEA_BLOB with the application
//
// Both lie at the same distance from their addresses as the first segment: Linux before 5.18 assumes that of the table.
//
// The table of sections goes, with the symbols for debuggers. `strip` would keep only what lies in a section and so
// break the file; one without sections it refuses, and the tools that build packages skip it.
import { ENTRY_AT } from './entry-code.mjs'
import { replaceLibatomic } from './libatomic.mjs'

/** Node.js looks for the note if this text ends with 1. */
const FUSE = 'NODE_SEA_FUSE_fce680ab2cc467b6e072b8b5df1996b2:0'
const NOTE_NAME = 'NODE_SEA_BLOB\0'
/** Largest page size of Linux on these architectures. */
const PAGE_BYTES = 0x10000

/** Offsets in the file's header. */
const HEADER = { entry: 24, table: 32, sections: 40, count: 56, sectionCount: 60, sectionNames: 62 }
/** Offsets of the 64-bit fields in a row of the table, after its type and flags. */
const ROW = { offset: 8, address: 16, physical: 24, fileBytes: 32, memoryBytes: 40, alignment: 48 }
const ROW_BYTES = 56
const [PT_LOAD, PT_NOTE, PT_PHDR] = [1, 4, 6]
const [EXECUTE, WRITE, READ] = [1, 2, 4]

/**
 * Returns the parts of the new file. `node` is changed. `blob` comes from `node --experimental-sea-config`.
 * `entryCode` returns the code that runs first, one page at most. It gets the distance from that code to Node.js' entry
 * point, and a function that returns the distance to a string of the blob.
 */
export function executableOf(node, blob, entryCode) {
  const fuse = node.indexOf(FUSE)
  if (fuse === -1 || fuse !== node.lastIndexOf(FUSE)) throw new Error(`Node.js must contain ${FUSE} once`)
  node.write('1', fuse + FUSE.length - 1)

  const rows = Array.from({ length: node.readUInt16LE(HEADER.count) }, (_, i) =>
    readRow(node, readLong(node, HEADER.table) + i * ROW_BYTES),
  )
  const loads = rows.filter(({ type }) => type === PT_LOAD)
  const base = loads[0].address - loads[0].offset
  const row = (type, flags, offset, bytes, alignment) => {
    const address = base + offset
    return { type, flags, offset, address, physical: address, fileBytes: bytes, memoryBytes: bytes, alignment }
  }

  const loaded = node.subarray(0, Math.max(...rows.map(({ offset, fileBytes }) => offset + fileBytes)))
  const note = noteOf(blob)
  const codeAt = roundUp(Math.max(loaded.length, loads.at(-1).address + loads.at(-1).memoryBytes - base), PAGE_BYTES)
  const tableAt = codeAt + PAGE_BYTES
  const tableBytes = (rows.length + 3) * ROW_BYTES
  const distanceTo = (text) => tableAt - codeAt + tableBytes + stringIn(note, text)
  const code = entryCode(readLong(node, HEADER.entry) - base - codeAt, distanceTo)
  replaceLibatomic(node, readLong(node, HEADER.sections), node.readUInt16LE(HEADER.sectionCount), base + codeAt)
  const table = [
    ...rows.map((each) => (each.type === PT_PHDR ? row(PT_PHDR, READ, tableAt, tableBytes, 8) : each)),
    row(PT_LOAD, READ | EXECUTE, codeAt, code.length, PAGE_BYTES),
    row(PT_LOAD, READ | WRITE, tableAt, tableBytes + note.length, PAGE_BYTES),
    row(PT_NOTE, READ, tableAt + tableBytes, note.length, 4),
  ]
  node.writeBigUInt64LE(BigInt(base + codeAt + ENTRY_AT), HEADER.entry)
  node.writeBigUInt64LE(BigInt(tableAt), HEADER.table)
  node.writeUInt16LE(table.length, HEADER.count)
  node.writeBigUInt64LE(0n, HEADER.sections)
  for (const field of [HEADER.sectionCount, HEADER.sectionNames]) node.writeUInt16LE(0, field)
  return [loaded, Buffer.alloc(codeAt - loaded.length), padded(code, PAGE_BYTES), ...table.map(rowBytes), note]
}

/** Returns the offset of a string of the blob, where each follows its length in 64 bits. */
function stringIn(note, text) {
  const stored = Buffer.concat([Buffer.alloc(8), Buffer.from(text)])
  stored.writeUInt32LE(text.length)
  const at = note.indexOf(stored)
  if (at === -1 || at !== note.lastIndexOf(stored)) throw new Error(`the blob must contain ${text} once`)
  return at + 8
}

function noteOf(blob) {
  const head = Buffer.alloc(12)
  head.writeUInt32LE(NOTE_NAME.length, 0)
  head.writeUInt32LE(blob.length, 4)
  return Buffer.concat([head, padded(Buffer.from(NOTE_NAME), 4), padded(blob, 4)])
}

const readRow = (bytes, at) => ({
  type: bytes.readUInt32LE(at),
  flags: bytes.readUInt32LE(at + 4),
  ...Object.fromEntries(Object.entries(ROW).map(([field, offset]) => [field, readLong(bytes, at + offset)])),
})

function rowBytes(row) {
  const bytes = Buffer.alloc(ROW_BYTES)
  bytes.writeUInt32LE(row.type, 0)
  bytes.writeUInt32LE(row.flags, 4)
  for (const [field, offset] of Object.entries(ROW)) bytes.writeBigUInt64LE(BigInt(row[field]), offset)
  return bytes
}

const readLong = (bytes, at) => Number(bytes.readBigUInt64LE(at))
const roundUp = (value, unit) => Math.ceil(value / unit) * unit
const padded = (bytes, unit) => Buffer.concat([bytes], roundUp(bytes.length, unit))
