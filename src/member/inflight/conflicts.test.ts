import t from 'tap'
import { Told } from '#support/member.js'
import { EMPTY_BYTES } from '../../base/index.js'
import { Conflicts } from './conflicts.js'
import { Pending } from './pending.js'

t.test('an index ends with its last write, so that its iterator keeps no old tables of the set', async (t) => {
  const conflicts = new Conflicts({ spansMax: 10, leaseOf: undefined, nowMs: () => 0 })
  const all = [1n, 2n, 3n, 4n].map((id) => new Pending(id, EMPTY_BYTES, new Told(), 0, undefined))
  const writes = new Set(all)
  let iterators = 0
  writes.values = () => (iterators++, writes.keys())
  const prepareAfter = (gone: Pending[], deletion: Pending): number => {
    for (const pending of gone) {
      conflicts.remove(pending, writes)
      writes.delete(pending)
    }
    conflicts.prepare(deletion, writes)
    return iterators
  }
  t.equal(prepareAfter([], all[1]!), 1)
  t.equal(prepareAfter(all.slice(0, 1), all[2]!), 1)
  t.equal(prepareAfter(all.slice(1, 3), all[3]!), 2)
})
