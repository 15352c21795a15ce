import t from 'tap'
import { formatDuration } from '../../base/index.ts'
import { runSeed, seededRandom } from '#support/base.ts'
import { parseDuration } from './duration.ts'

t.test('parses durations in Go syntax', async (t) => {
  const good: [string, number][] = [
    ...([
      ['0', 0],
      ['5s', 5e9],
      ['-5s', -5e9],
      ['+1h', 3600e9],
      ['1h30m', 5400e9],
      ['0.5h', 1800e9],
      ['100ms', 1e8],
    ] as [string, number][]),
    ...([
      ['1.s', 1e9],
      ['.5s', 5e8],
      ['1us', 1e3],
      ['1µs', 1e3],
      ['1μs', 1e3],
      ['7ns', 7],
      ['0.1ns', 0],
    ] as [string, number][]),
    ...([
      ['2562047h47m16.854775807s', 2 ** 63],
      ['-2562047h47m16.854775808s', -(2 ** 63)],
    ] as [string, number][]),
  ]
  for (const [text, value] of good) t.same(parseDuration(text), { ok: true, value }, text)
  const invalid = ['', '-', 'abc', '.', '.s', '+', '3000000h', '9223372036854775808ns']
  for (const text of invalid) t.same(parseDuration(text), { ok: false, error: `time: invalid duration "${text}"` })
  const bad: [string, string][] = [
    ['5', 'time: missing unit in duration "5"'],
    ['1h5', 'time: missing unit in duration "1h5"'],
    ['1d', 'time: unknown unit "d" in duration "1d"'],
    ['1h-', 'time: unknown unit "h-" in duration "1h-"'],
    ['1 s', 'time: unknown unit " s" in duration "1 s"'],
    ['1constructor', 'time: unknown unit "constructor" in duration "1constructor"'],
  ]
  for (const [text, error] of bad) t.same(parseDuration(text), { ok: false, error }, text)
})

t.test('parses the durations that it prints', async (t) => {
  const seed = runSeed()
  const random = seededRandom(seed).fraction
  for (let i = 0; i < 500; i++) {
    const value = Math.floor(random() * 10 ** Math.floor(random() * 15))
    t.same(parseDuration(formatDuration(value)), { ok: true, value }, `seed ${seed}`)
  }
})
