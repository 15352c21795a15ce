// Compares ranges of keys and their unions with a search over all ranges.
import t from 'tap'
import { type Key, bytesOfKey } from '../../base/index.ts'
import { seededRandom } from '#support/base.ts'
import { KeyRangeUnion, isInverted, toPermissionRange } from './key-ranges.ts'
import type { PermissionRange } from './range-tree.ts'

const range = (key: string, end = ''): PermissionRange =>
  toPermissionRange(bytesOfKey(key as Key), bytesOfKey(end as Key))

t.test('decodes ranges like requests', async (t) => {
  t.same(range('a'), { lo: 'a', hi: 'a\0' })
  t.same(range('a', 'c'), { lo: 'a', hi: 'c' })
  t.same(range('a', '\0'), { lo: 'a', hi: '\u0100' })
  t.ok(range('a', '\0').hi > '\xff\xff', 'the open end is behind every key')
  t.same([range('b', 'a'), range('b', 'b'), range('', '\0')].map(isInverted), [true, true, true])
  t.same([range('b'), range('b', 'c'), range('b', '\0')].map(isInverted), [false, false, false])
  t.same(range('\0', '\0\0'), { lo: '\0', hi: '\0\0' }, 'only a single zero byte is the open end')
})

t.test('unions merge only ranges that touch or overlap', async (t) => {
  const union = new KeyRangeUnion([range('m', '\0'), range('a', 'c'), range('c', 'e'), range('f'), range('b', 'd')])
  for (const [key, end, covered] of [
    ['a', 'e', true],
    ['a', 'f', false],
    ['e', '', false],
    ['f', '', true],
    ['f', 'f\0', true],
    ['f', 'f\0\0', false],
    ['f', '\0', false],
    ['m', '\0', true],
    ['n', 'z', true],
    ['l', '\0', false],
    ['', 'b', false],
    ['a', '\0', false],
  ] as const) {
    t.equal(union.covers(range(key, end)), covered, `[${key}, ${end})`)
  }
  t.equal(new KeyRangeUnion([]).covers(range('a')), false)
})

t.test('a union covers a range when it contains each point at which a gap could begin', async (t) => {
  const random = seededRandom()
  const keys = ['a', 'a\0', 'ab', 'b', 'b\0', 'ba', 'c', '\xff', '\xff\xff']
  const pick = (): string => keys[random.below(keys.length)]!
  const any = (): PermissionRange => {
    const one = range(pick(), [pick(), '', '\0'][random.below(3)])
    return isInverted(one) ? any() : one
  }
  let covered = 0
  for (let i = 0; i < 20_000; i++) {
    const parts = Array.from({ length: random.below(6) }, any)
    const asked = any()
    const points = [asked.lo, ...parts.map(({ hi }) => hi).filter((hi) => asked.lo <= hi && hi < asked.hi)]
    const expected = points.every((point) => parts.some(({ lo, hi }) => lo <= point && point < hi))
    if (expected) covered++
    if (new KeyRangeUnion(parts).covers(asked) !== expected) t.fail(JSON.stringify({ parts, asked, expected }))
  }
  t.ok(covered > 2000 && covered < 18_000, `${covered} were covered`)
})
