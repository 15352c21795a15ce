// Builds tables that map positions in the bundle to the sources. src/tools/launch/source-names.ts has their format.
import { decode } from '@jridgewell/sourcemap-codec'

const COLUMN_MAX = 0xfff
const LINES_MAX = 0xfffff
const SOURCES_MAX = 0xffff

/** `map` is the text of a source map whose sources are relative to a directory below the root. */
export function positionsOf(map) {
  const { mappings, sources } = JSON.parse(map)
  const rows = []
  for (const [i, segments] of decode(mappings).entries()) {
    let last
    for (const [column, source, sourceLine] of segments) {
      if (source === undefined) continue
      if (source > SOURCES_MAX || sourceLine >= SOURCES_MAX || i >= LINES_MAX) throw new RangeError('too long for the table')
      const origin = source * 0x10000 + sourceLine + 1
      if (origin !== last && column <= COLUMN_MAX) rows.push([(i + 1) * (COLUMN_MAX + 1) + column, origin])
      last = origin
    }
  }
  const table = Buffer.alloc(4 + rows.length * 8)
  table.writeUInt32LE(rows.length)
  rows.forEach(([position, origin], i) => {
    table.writeUInt32LE(position, 4 + i * 8)
    table.writeUInt32LE(origin, 8 + i * 8)
  })
  return Buffer.concat([table, Buffer.from(JSON.stringify(sources.map((path) => path.replace(/^(\.\.\/)+/, ''))))])
}
