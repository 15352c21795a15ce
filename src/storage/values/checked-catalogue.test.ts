import t from 'tap'
import { type SeededRandom, seededRandom, seedsToRun } from '#support/base.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { HandClock } from '#support/env.ts'
import { rejects, throws } from '#support/match.ts'
import { EMPTY_BYTES } from '../../base/index.ts'
import { type Backend, type BackendRow, BUCKETS, type RowSource, StoreFileCorrupt } from '../../env/index.ts'
import { SEALED_STORE_KEY } from '../encrypted-directory.ts'
import { CheckedCatalogue, type CheckedCatalogueParts } from './checked-catalogue.ts'
import { VERSION_KEY } from './value-log.ts'

const FORMAT_2: BackendRow = { bucket: 'key', key: VERSION_KEY, value: Buffer.of(2) }
const MARK: BackendRow = { bucket: 'meta', key: SEALED_STORE_KEY, value: Buffer.from('sealed') }
const hasRoom = async (): Promise<boolean> => true

async function open(stored: Backend, more?: Partial<CheckedCatalogueParts>): Promise<CheckedCatalogue> {
  const clock = new HandClock({ turns: 'process' })
  const catalogue = new CheckedCatalogue(stored, { directory: 'store', clock, ...more })
  await catalogue.open()
  return catalogue
}

async function rowsOf(source: RowSource, end?: Uint8Array): Promise<BackendRow[]> {
  const rows: BackendRow[] = []
  for (const bucket of BUCKETS) {
    for await (const slice of source.scan(bucket, EMPTY_BYTES, end))
      rows.push(...slice.map(({ key, value }) => ({ bucket, key: Buffer.from(key), value: Buffer.from(value) })))
  }
  return rows
}

/** Puts and deletes in all buckets. The keys are like those of value files. */
const batchOf = (random: SeededRandom, count: number): BackendRow[] =>
  Array.from({ length: count }, () => ({
    bucket: random.pick(BUCKETS),
    key: Buffer.of(0xfe, random.below(8)),
    value: random.chance(25) ? undefined : random.bytes(random.below(6)),
  }))

async function filled(random: SeededRandom): Promise<MemoryBackend> {
  const stored = new MemoryBackend()
  const catalogue = await open(stored)
  await catalogue.write([...batchOf(random, 60), MARK, { bucket: 'meta', key: Buffer.of(1), value: Buffer.of(1) }])
  return stored
}

const copyOf = (stored: MemoryBackend): MemoryBackend => stored.crashed(Infinity)

/** Tells whether a start notices corruption: it opens the catalogue, and reads the leases. */
const isNoticed = (stored: Backend): Promise<boolean> =>
  open(stored)
    .then((catalogue) => rowsOf(catalogue, VERSION_KEY))
    .then(
      () => false,
      (error: unknown) => error instanceof StoreFileCorrupt,
    )

t.test('a start notices any flipped bit of a bucket, a key or a value', async (t) => {
  const missed: string[] = []
  for (const seed of seedsToRun(1)) {
    const stored = await filled(seededRandom(seed))
    t.notOk(await isNoticed(stored))
    for (const row of await rowsOf(stored)) {
      const changes = BUCKETS.filter((bucket) => bucket !== row.bucket).map((bucket) => ({ ...row, bucket }))
      for (const part of ['key', 'value'] as const) {
        for (let bit = 0; bit < 8 * row[part]!.length; bit++) {
          const bytes = Buffer.from(row[part]!)
          bytes[bit >> 3]! ^= 1 << (bit & 7)
          changes.push({ ...row, [part]: bytes })
        }
      }
      for (const changed of changes) {
        const copy = copyOf(stored)
        await copy.write([{ ...row, value: undefined }, changed])
        if (!(await isNoticed(copy))) missed.push(`seed ${seed}: ${JSON.stringify(changed)}`)
      }
    }
  }
  t.same(missed, [])
})

t.test('a start and a view notice a lost row, and an old one that is back, unless it is a lease', async (t) => {
  const random = seededRandom(1)
  const stored = await filled(random)
  const old = await rowsOf(stored)
  await (await open(stored)).write(batchOf(random, 60))
  const lost = (await rowsOf(stored)).map((row) => ({ ...row, value: undefined }))
  const back = old.filter(({ bucket, key, value }) => Buffer.compare(value!, stored.get(bucket, key) ?? EMPTY_BYTES))
  t.ok(back.length > 10)
  for (const row of [...lost, ...back].filter(({ bucket }) => bucket !== 'lease')) {
    const copy = copyOf(stored)
    const running = await open(copy)
    await running.view().verify!()
    await copy.write([row])
    t.ok(await isNoticed(copy), row.bucket)
    await t.rejects(running.view().verify!(), StoreFileCorrupt)
  }
})

t.test('each way of reading reports a corrupt row, or leaves it out if asked to', async (t) => {
  const stored = new MemoryBackend()
  const rows = [1, 2].map((i): BackendRow => ({ bucket: 'lease', key: Buffer.of(i), value: Buffer.of(i) }))
  const seen: string[] = []
  const strict = await open(stored, { onCorruption: (_, bucket) => void seen.push(bucket) })
  await strict.write(rows)
  await stored.write([{ ...rows[0]!, value: stored.get('lease', Buffer.of(2)) }])
  const error = new StoreFileCorrupt('store', 'the row 01 of the bucket lease is corrupt')
  throws(t, () => strict.get('lease', Buffer.of(1)), error)
  for (const source of [strict, strict.view()]) await rejects(t, rowsOf(source, VERSION_KEY), error)
  t.same(seen, ['lease', 'lease', 'lease'])
  t.same(await rowsOf(await open(stored, { onCorruption: () => 'skip' }), VERSION_KEY), [rows[1]])
})

t.test('the format on disk stays as it is', async (t) => {
  const stored = new MemoryBackend()
  await (await open(stored)).write([{ bucket: 'authRoles', key: Buffer.from('r'), value: Buffer.from('v') }, MARK])
  t.same(
    (await rowsOf(stored)).map(({ value }) => Buffer.from(value!).toString('hex')),
    [
      '762de6bb29',
      '0300000000000000002de6bb290000000000000000000000000000000000000000b0a44b580a3741b73d',
      '7365616c6564',
    ],
  )
})

t.test('a store of format 2 keeps its format until it gets checksums', async (t) => {
  const [stored, rows] = [new MemoryBackend(), batchOf(seededRandom(1), 20)]
  await stored.write([FORMAT_2])
  await (await open(stored)).write(rows)
  t.same(
    stored.batches[1]!.slice(0, -1),
    rows.map((row) => ({ ...row, value: row.value && new Uint8Array(row.value) })),
  )
  t.equal((await open(stored)).format, 2)
})

t.test('after each batch of an upgrade the store has its rows, takes writes, and can be upgraded', async (t) => {
  for (const seed of seedsToRun(3)) {
    const random = seededRandom(seed)
    const [whole, first] = [new MemoryBackend(), [...batchOf(random, 150), MARK, FORMAT_2]]
    await whole.write(first)
    await (await open(whole)).addChecksums(hasRoom)
    t.ok(whole.batches.length > 12)
    for (let count = 1; count <= whole.batches.length; count++) {
      const [stored, model] = [whole.crashed(count), whole.crashed(1)]
      for (const batchesMax of [0, 2, Infinity, 0]) {
        const catalogue = await open(stored)
        let left = batchesMax
        if (catalogue.lacksChecksums) await catalogue.addChecksums(async () => left-- > 0)
        const rows = batchOf(random, 30)
        for (const target of [catalogue, model]) await target.write(rows)
        await catalogue.view().verify!()
        if (JSON.stringify(await rowsOf(catalogue, VERSION_KEY)) !== JSON.stringify(await rowsOf(model, VERSION_KEY)))
          t.fail(`seed ${seed}, ${count} batches`)
      }
      if ((await open(stored)).lacksChecksums) t.fail(`seed ${seed}, ${count} batches: not upgraded`)
    }
  }
})

t.test('without any room, the sums still guard all rows but the leases', async (t) => {
  const stored = new MemoryBackend()
  const role: BackendRow = { bucket: 'authRoles', key: Buffer.of(1), value: Buffer.of(1) }
  await stored.write([role, FORMAT_2])
  await (await open(stored)).addChecksums(async () => false)
  t.same([stored.batches.length, stored.batches[1]!.length, await isNoticed(stored)], [2, 1, false])
  await stored.write([{ ...role, value: Buffer.of(3) }])
  t.ok(await isNoticed(stored))
})

t.test('an upgrade writes nothing if a table is corrupt', async (t) => {
  const stored = new MemoryBackend()
  await stored.write([...batchOf(seededRandom(1), 20), FORMAT_2])
  const [view, error] = [stored.view(), new StoreFileCorrupt('000005.ldb', 'corrupt block')]
  stored.view = () => ({ ...view, verify: () => Promise.reject(error) })
  await rejects(t, (await open(stored)).addChecksums(hasRoom), error)
  t.equal(stored.batches.length, 1)
})

t.test('a later format is refused, and is no corruption', async (t) => {
  const stored = new MemoryBackend()
  await stored.write([{ bucket: 'key', key: VERSION_KEY, value: Buffer.from('04617c88a9', 'hex') }])
  await rejects(t, open(stored), { name: 'Error', message: 'store: the store has format 4 of a later release' })
})
