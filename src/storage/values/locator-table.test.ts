import t from 'tap'
import type { Key } from '../../base/index.ts'
import { seededRandom } from '#support/base.ts'
import { LocatorTable } from './locator-table.ts'

t.test('the table and its copies are like plain maps through any changes', async (t) => {
  const { below, chance, pick } = seededRandom()
  // As with chunks, some keys extend others. A few are empty or long.
  const keyAt = (n: number): Key =>
    (n === 0
      ? ''
      : String.fromCharCode(n >> 10, (n >> 2) & 255) + ['', '', '\0', n % 97 ? 'd' : 'd'.repeat(300)][n & 3]!) as Key
  const copies = [{ table: new LocatorTable(), model: new Map<Key, number>() }]
  let [end, sizeMax] = [0, 0]
  for (let round = 0; round < 300; round++) {
    const { table, model } = chance(90) ? copies[0]! : pick(copies)
    const kind = pick(['append', 'append', 'set', 'delete', 'delete', 'mix'] as const)
    const [from, length, percent] = [kind === 'append' ? end : below(end + 1), below(1500), pick([5, 50, 95, 100])]
    if (kind === 'append' && end < 8000) end += length
    for (let n = from; n < from + length; n++) {
      if (!chance(percent) || (kind === 'append' && n % 4 > 0)) continue
      const [key, number] = [keyAt(kind === 'mix' ? below(end + 1) : n), 2 ** 50 + below(1e9)]
      if (kind === 'delete' || (kind === 'mix' && chance(50))) [table, model].forEach((each) => each.delete(key))
      else [table, model].forEach((each) => each.set(key, number))
    }
    if (chance(20)) copies[Math.min(copies.length, 1 + below(2))] = { table: table.clone(), model: new Map(model) }
    sizeMax = Math.max(sizeMax, model.size)
    for (const { table, model } of copies) {
      const [lo, hi] = chance(50) ? ['' as Key, '\u0100' as Key] : [keyAt(below(end + 1)), keyAt(below(end + 1))]
      const keys = [...model.keys()].filter((key) => key >= lo && key < hi).sort()
      const found = [...table.between(lo, hi)]
      const probes = Array.from({ length: 50 }, () => keyAt(below(end + 1)))
      const isSame = found.length === keys.length && keys.every((key, i) => model.get(key) === found[i])
      if (!isSame || probes.some((key) => table.get(key) !== model.get(key))) throw new Error(`round ${round}`)
    }
  }
  t.ok(sizeMax > 1000, `up to ${sizeMax} keys`)
})
