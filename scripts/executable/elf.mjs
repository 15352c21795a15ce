// Makes a single executable application of Node.js' program, a 64-bit ELF file (man 5 elf). Nothing in the program moves;
// two segments are appended:
//
//   read, execute   the new entry point
//   read            the table of segments, which has grown, and the note NODE_SEA_BLOB with the application
//
// Both lie at the same distance from their addresses as the first segment: Linux before 5.18 assumes that of the table.

/** Node.js looks for the note if this text ends with 1. */
const FUSE = 'NODE_SEA_FUSE_fce680ab2cc467b6e072b8b5df1996b2:0'
const NOTE_NAME = 'NODE_SEA_BLOB\0'
/** Largest page size of Linux on these architectures. */
const PAGE_BYTES = 0x10000

/** Offsets in the file's header. */
const HEADER = { type: 16, entry: 24, table: 32, count: 56 }
const ET_EXEC = 2
/** Offsets of the 64-bit fields in a row of the table, after its type and flags. */
const ROW = { offset: 8, address: 16, physical: 24, fileBytes: 32, memoryBytes: 40, alignment: 48 }
const ROW_BYTES = 56
const [PT_LOAD, PT_NOTE, PT_PHDR] = [1, 4, 6]
const [EXECUTE, READ] = [1, 4]

/**
 * Returns the parts of the new file. `node` is changed. `blob` comes from `node --experimental-sea-config`.
 * `entryCode` gets the address of Node.js' entry point, and returns the code that runs first.
 */
export function executableOf(node, blob, entryCode) {
  if (node.readUInt16LE(HEADER.type) !== ET_EXEC) throw new Error('Node.js is not linked at a fixed address')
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

  const code = entryCode(readLong(node, HEADER.entry))
  const note = noteOf(blob)
  const codeAt = roundUp(Math.max(node.length, loads.at(-1).address + loads.at(-1).memoryBytes - base), PAGE_BYTES)
  const tableAt = roundUp(codeAt + code.length, PAGE_BYTES)
  const tableBytes = (rows.length + 3) * ROW_BYTES
  const table = [
    ...rows.map((each) => (each.type === PT_PHDR ? row(PT_PHDR, READ, tableAt, tableBytes, 8) : each)),
    row(PT_LOAD, READ | EXECUTE, codeAt, code.length, PAGE_BYTES),
    row(PT_LOAD, READ, tableAt, tableBytes + note.length, PAGE_BYTES),
    row(PT_NOTE, READ, tableAt + tableBytes, note.length, 4),
  ]
  node.writeBigUInt64LE(BigInt(base + codeAt), HEADER.entry)
  node.writeBigUInt64LE(BigInt(tableAt), HEADER.table)
  node.writeUInt16LE(table.length, HEADER.count)
  return [node, Buffer.alloc(codeAt - node.length), padded(code, PAGE_BYTES), ...table.map(rowBytes), note]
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
