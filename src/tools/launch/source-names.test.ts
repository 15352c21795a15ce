import t from 'tap'
import { PositionTable } from './source-names.ts'

const tableOf = (
  rows: readonly (readonly [line: number, column: number, source: number, at: number])[],
): PositionTable => {
  const bytes = Buffer.alloc(4 + rows.length * 8)
  bytes.writeUInt32LE(rows.length)
  rows.forEach(([line, column, source, at], i) => {
    bytes.writeUInt32LE(line * 4096 + column, 4 + i * 8)
    bytes.writeUInt32LE(source * 65536 + at, 8 + i * 8)
  })
  return new PositionTable(Buffer.concat([bytes, Buffer.from(JSON.stringify(['src/a.ts', 'src/b.ts']))]))
}

t.test('a position belongs to the last row that begins at or before it', async (t) => {
  const table = tableOf([
    [3, 0, 0, 10],
    [3, 20, 0, 11],
    [5, 2, 1, 65_535],
    [1_048_575, 4095, 1, 1],
  ])
  t.equal(table.find(2, 4000), undefined)
  t.equal(table.find(3, 0), 'src/a.ts:10')
  t.equal(table.find(3, 19), 'src/a.ts:10')
  t.equal(table.find(3, 20), 'src/a.ts:11')
  t.equal(table.find(4, 9999), 'src/a.ts:11', 'columns behind the last one count as the last')
  t.equal(table.find(5, 2), 'src/b.ts:65535')
  t.equal(table.find(1_048_575, 5000), 'src/b.ts:1')
  t.equal(tableOf([]).find(1, 0), undefined)
})
