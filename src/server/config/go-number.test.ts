import t from 'tap'
import { parseBoolean, parseInteger } from './go-number.ts'

t.test('integers: prefixes, separators, ranges', async (t) => {
  const cases: (readonly [string, 'int' | 'uint' | 'uint32' | 'int64', number | string])[] = [
    ...([
      ['0', 'uint', 0],
      ['42', 'uint', 42],
      ['0x1F', 'uint', 31],
      ['0X1f', 'int', 31],
      ['0o17', 'uint', 15],
    ] as const),
    ...([
      ['017', 'uint', 15],
      ['0b101', 'uint', 5],
      ['1_000', 'uint', 1000],
      ['0x_1', 'uint', 1],
      ['0_7', 'uint', 7],
    ] as const),
    ...([
      ['-5', 'int', -5],
      ['+5', 'int', 5],
      ['-0x10', 'int', -16],
      ['-5', 'uint', 'syntax'],
      ['+5', 'uint', 'syntax'],
    ] as const),
    ...([
      ['', 'uint', 'syntax'],
      ['08', 'uint', 'syntax'],
      ['_1', 'uint', 'syntax'],
      ['1_', 'uint', 'syntax'],
    ] as const),
    ...([
      ['1__0', 'uint', 'syntax'],
      ['0x', 'uint', 'syntax'],
      ['1.5', 'uint', 'syntax'],
      ['1e3', 'uint', 'syntax'],
    ] as const),
    ...([
      ['4294967296', 'uint32', 'range'],
      ['4294967295', 'uint32', 4294967295],
      ['18446744073709551616', 'uint', 'range'],
    ] as const),
    ...([
      ['9223372036854775808', 'int64', 'range'],
      ['-9223372036854775808', 'int64', -(2 ** 63)],
      [' 1', 'int', 'syntax'],
    ] as const),
    ['9'.repeat(5000), 'uint', 'range'],
  ]
  for (const [text, type, value] of cases) t.equal(parseInteger(text, type), value, `${text.slice(0, 30)} ${type}`)
  t.same(['1', 't', 'TRUE', 'True', '0', 'F', 'False'].map(parseBoolean), [true, true, true, true, false, false, false])
  t.same(['yes', 'on', 'tRUE', '', '2'].map(parseBoolean), Array(5).fill(undefined))
})
