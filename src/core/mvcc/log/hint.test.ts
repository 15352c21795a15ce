import t from 'tap'
import { keyOf, leaseId } from '../../../base/index.ts'
import { seededRandom, type SeededRandom } from '#support/base.ts'
import { encodeKeyValue, encodeTombstone } from '../../../proto/index.ts'
import { ChunkBuilder, deadRowKey } from './chunk.ts'
import { CorruptStore } from '../corrupt-store.ts'
import { hintOf, HintReader } from './hint.ts'
import { revisionKey } from '../revision-key.ts'

const LEASES = [0n, 0n, 1n, -1n, 2n ** 63n - 1n, -(2n ** 63n)].map(leaseId)

const randomChunk = (random: SeededRandom) => {
  const builder = new ChunkBuilder()
  let main = 2 ** random.below(52)
  const revisions = Array.from({ length: 1 + random.below(6) }, () => {
    const key = keyOf(Buffer.alloc(random.below(40) === 0 ? 70_000 : 1 + random.below(200), random.below(256)))
    const isTombstone = random.below(4) === 0
    const [createRevision, version] = isTombstone ? [0, 0] : [main, 1 + random.below(1000)]
    const lease = LEASES[isTombstone ? 0 : random.below(LEASES.length)]!
    const sub = random.below(300)
    main += 1 + random.below(300)
    const kv = isTombstone
      ? encodeTombstone(key)
      : encodeKeyValue(key, createRevision, main, version, random.bytes(20), lease)
    builder.addRevision(main, sub, isTombstone, kv)
    return [main, sub, key, isTombstone, createRevision, version, lease, kv.length] as const
  })
  return { revisions, row: { key: revisionKey(revisions[0]![0], revisions[0]![1]), value: builder.build() } }
}

const read = (...hints: Uint8Array[]): unknown[] => {
  const live: unknown[] = []
  const reader = new HintReader((c) => {
    while (c.next())
      if (!c.isDead)
        live.push([c.main, c.sub, c.key(), c.isTombstone, c.createRevision, c.version, c.lease, c.valueBytes])
  })
  reader.add(hints)
  reader.end()
  return live
}

t.test('a hint has all of a chunk but its values', async (t) => {
  const random = seededRandom()
  for (let i = 0; i < 300; i++) {
    const { revisions, row } = randomChunk(random)
    if (read(hintOf(row)).join() !== revisions.join()) t.fail(`chunk ${i}`)
  }
  const { revisions, row } = randomChunk(random)
  const [main, sub] = revisions[0]!
  const listAt = (sub: number): Uint8Array => hintOf({ key: deadRowKey(main, sub), value: Buffer.of(1) })
  t.same(read(hintOf(row), listAt(sub)), revisions.slice(1))
  t.throws(() => read(hintOf(row), listAt(sub + 1)), CorruptStore)
  t.throws(() => read(listAt(sub)), CorruptStore)
})

t.test('a changed chunk is refused, or has a hint that can be read', async (t) => {
  const random = seededRandom()
  let refused = 0
  for (let i = 0; i < 3000; i++) {
    const { row } = randomChunk(random)
    row.value[random.below(row.value.length)] = random.below(256)
    try {
      read(hintOf(row))
    } catch (error) {
      if (!(error instanceof CorruptStore)) throw error
      refused++
    }
  }
  t.ok(refused > 100, `${refused} refused`)
})
