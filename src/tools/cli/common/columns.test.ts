import t from 'tap'
import { alignedLines } from './columns.ts'

t.test('aligns by the columns that a terminal shows, not by code units', async (t) => {
  const rows = [
    ['1', '日本', 'wide'],
    ['22', 'e\u0301', 'combining'],
    ['333', '😀', 'emoji'],
    ['4', '\x1b[31mred\x1b[39m', 'coloured'],
  ]
  t.strictSame(
    alignedLines(rows, '|', (column) => column === 0),
    ['  1|日本|wide\n', ' 22|e\u0301   |combining\n', '333|😀  |emoji\n', '  4|\x1b[31mred\x1b[39m |coloured\n'],
  )
})
