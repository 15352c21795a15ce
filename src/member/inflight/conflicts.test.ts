import t from 'tap'
import { Told } from '#support/member.js'
import { EMPTY_BYTES } from '../../base/index.js'
import { etcdserverpb, messageOf } from '../../proto/index.js'
import { Conflicts } from './conflicts.js'
import { Pending } from './pending.js'

const { DeleteRangeRequest, InternalRaftRequest, InternalRaftRequestCodec, PutRequest } = etcdserverpb
const KEY = Uint8Array.of(1)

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

t.test('the search decodes five writes in a millisecond, however often it is refilled', async (t) => {
  let nowMs = 0
  const conflicts = new Conflicts({ spansMax: Infinity, leaseOf: undefined, nowMs: () => nowMs })
  const writes = writesOf(5000, { put: messageOf(PutRequest, { key: KEY }) })
  const indexedAt = (ms: number): number => {
    nowMs = ms
    conflicts.refill()
    conflicts.prepare([...writes].at(-1)!, writes)
    return [...writes].filter(({ spans }) => spans !== undefined).length
  }
  t.same([0, 0, 10, 10, 60_000].map(indexedAt), [1024, 1024, 1074, 1074, 2098])
})

t.test('lookups that find many writes use up the steps', async (t) => {
  const conflicts = new Conflicts({ spansMax: Infinity, leaseOf: undefined, nowMs: () => 0 })
  const writes = writesOf(160, { put: messageOf(PutRequest, { key: KEY }) })
  const [deletion] = writesOf(1, { deleteRange: messageOf(DeleteRangeRequest, { key: KEY }) }, 161)
  writes.add(deletion!)
  let lookups = 0
  for (; conflicts.prepare(deletion!, writes); lookups++) conflicts.find(deletion!, writes, 64)
  t.equal(lookups, Math.ceil((1024 - 161) / (1 + 160 / 16)))
})

function writesOf(count: number, fields: Partial<etcdserverpb.InternalRaftRequest>, firstId = 1): Set<Pending> {
  const data = InternalRaftRequestCodec.encode(Object.assign(new InternalRaftRequest(), fields))
  const stage = fields.put ? 'held' : 'following'
  const pendingOf = (id: number): Pending => new Pending(BigInt(id), data, new Told(), 0, undefined)
  return new Set(Array.from({ length: count }, (_, i) => Object.assign(pendingOf(firstId + i), { stage })))
}
