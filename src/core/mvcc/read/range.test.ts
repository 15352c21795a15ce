// Worked examples of the rules of Range that are easy to get wrong; the property test covers the rest.
import t from 'tap'
import { NO_LEASE, leaseId } from '../../../base/index.ts'
import { KeyValueView } from '../../../proto/index.ts'
import { nextKey, OPEN_END, rangeEnd } from '../keys/key-index.ts'
import { RangeQuery, SortOrder, SortTarget } from './range.ts'
import type { Store } from '../store.ts'
import {
  deleteRange,
  commit,
  key,
  MemoryBackend,
  openStore,
  sweep,
  value,
  rangeOf,
  startRange,
} from '#support/core/mvcc.ts'
import { quickClock } from '#support/env.ts'

const put = (store: Store, name: string, text: string, lease = NO_LEASE): void => {
  const txn = store.beginWrite()
  txn.put(key(name), value(text), lease)
  txn.end()
}

const query = (from: string, end: string | undefined, set: Partial<RangeQuery> = {}): RangeQuery =>
  Object.assign(new RangeQuery(key(from), end === undefined ? undefined : key(end)), set)

/** Keys of the answer, joined; or its kind. */
const keys = (store: Store, asked: RangeQuery): string => {
  const outcome = rangeOf(store, asked)
  if (outcome.kind !== 'ok') return outcome.kind
  const names = outcome.kvs.map((kv) => new KeyValueView().load(kv).key()).join('')
  return `${names} of ${outcome.count}${outcome.more ? ', more' : ''}`
}

const { none, ascend, descend } = SortOrder

t.test('decodes range ends', async (t) => {
  t.equal(rangeEnd(new Uint8Array(0)), undefined)
  t.equal(rangeEnd(Uint8Array.of(0)), OPEN_END)
  t.equal(rangeEnd(Uint8Array.of(0, 0)), '\0\0')
  const store = await openStore(new MemoryBackend())
  for (const name of ['a', 'b', 'c', '\xff\xff']) put(store, name, '')
  for (const [asked, expected] of [
    [query('a', undefined), 'a of 1'],
    [query('a', 'c'), 'ab of 2'],
    [query('c', 'c'), ' of 0'],
    [query('d', 'b'), ' of 0'],
    [query('b', OPEN_END), 'bc\xff\xff of 3'],
    [query('\0', OPEN_END), 'abc\xff\xff of 4'],
  ] as const)
    t.equal(keys(store, asked), expected, `${asked.key} to ${asked.end}`)
})

t.test('applies order, target, limit and filters like etcd', async (t) => {
  const store = await openStore(new MemoryBackend())
  // Mod revisions fall as keys rise: p3 at 2, p2 at 3, p1 at 4.
  for (const [name, text] of [
    ['3', 'x'],
    ['2', 'y'],
    ['1', 'x'],
  ] as const)
    put(store, name, text)
  const all = (set: Partial<RangeQuery>): string => keys(store, query('1', '4', set))
  for (const [set, expected] of [
    [{}, '123 of 3'],
    [{ limit: 2 }, '12 of 3, more'],
    [{ limit: 3 }, '123 of 3'],
    [{ limit: -1 }, '123 of 3'],
    [{ order: descend }, '321 of 3'],
    [{ order: descend, limit: 1 }, '3 of 3, more'],
    [{ order: ascend, limit: 1 }, '1 of 3, more'],
    [{ order: ascend, target: SortTarget.mod }, '321 of 3'],
    [{ order: descend, target: SortTarget.mod, limit: 1 }, '1 of 3, more'],
    [{ order: none, target: SortTarget.mod }, '321 of 3'],
    // etcd sorts only the first two keys, and returns 2.
    [{ order: none, target: SortTarget.mod, limit: 1 }, '3 of 3, more'],
    [{ order: ascend, target: SortTarget.mod, limit: 1 }, '3 of 3, more'],
    [{ order: none, target: SortTarget.mod, limit: 1, minMod: 1 }, '3 of 3, more'],
    [{ order: ascend, target: SortTarget.value }, '132 of 3'],
    [{ order: descend, target: SortTarget.value }, '213 of 3'],
    [{ minMod: 3 }, '12 of 3'],
    [{ maxMod: 3, minMod: 3 }, '2 of 3'],
    [{ maxCreate: 2, limit: 1 }, '3 of 3'],
    [{ minMod: 3, limit: 1 }, '1 of 3, more'],
    [{ countOnly: true, limit: 1, keysOnly: true }, ' of 3'],
    [{ revision: 1 }, ' of 0'],
    [{ revision: 3 }, '23 of 2'],
    [{ revision: -7 }, '123 of 3'],
    [{ revision: 5 }, 'future'],
  ] as const)
    t.equal(all(set), expected, JSON.stringify(set))
  const backend = new MemoryBackend()
  await sweep(store, backend, store.compact(3).swept)
  t.equal(all({ revision: 2 }), 'compacted')
  t.equal(all({ revision: 3 }), '23 of 2', 'the compact revision itself is readable')
})

t.test('a read without a count stops one key after its limit', async (t) => {
  const store = await openStore(new MemoryBackend())
  for (let i = 0; i < 3000; i++) put(store, String(i).padStart(4, '0'), '')
  const asked = query('0', ':', { limit: 2, needsCount: false })
  const outcome = rangeOf(store, asked)
  if (outcome.kind !== 'ok') throw new Error(outcome.kind)
  t.same([outcome.kvs.length, outcome.more], [2, true])
  t.ok(outcome.count < 3000, 'the rest was not walked')
  t.equal(keys(store, query('0', ':', { limit: 1 })), '0000 of 3000, more')
})

t.test('keys-only reads return the lease of every revision, also after a restart', async (t) => {
  const backend = new MemoryBackend()
  const store = await openStore(backend)
  // Leases of every encoded size.
  const leases = [0n, -5n, ...Array.from({ length: 9 }, (_, i) => 1n << BigInt(7 * i))].map(leaseId)
  for (const lease of leases) put(store, 'ended', 'text', lease)
  const txn = store.beginWrite()
  deleteRange(txn, key('ended'), undefined)
  txn.end()
  for (const lease of leases) put(store, 'live', 'text', lease)
  await commit(store, backend)
  for (const subject of [store, await openStore(backend)]) {
    for (const set of [{}, { target: SortTarget.value, order: ascend }]) {
      const found = Array.from({ length: subject.revision - 1 }, (_, i) => {
        const outcome = rangeOf(subject, query('a', 'z', { keysOnly: true, revision: i + 2, ...set }))
        if (outcome.kind !== 'ok') throw new Error(outcome.kind)
        return outcome.kvs.map((kv) => new KeyValueView().load(kv))
      })
      t.same(
        found.flat().map((kv) => [kv.lease, kv.version, kv.valueBytes().length]),
        [leases, leases].flatMap((all) => all.map((lease, i) => [lease, i + 1, 0])),
      )
    }
  }
})

const MANY = 20_000
const WINDOW_BYTES = 128 * 1024

/** Writes keys in an order unlike that of their revisions, with values that fill hundreds of chunks. */
const fillMany = async (store: Store, backend: MemoryBackend): Promise<void> => {
  for (let i = 0; i < MANY; i++) {
    put(store, manyKey((i * 7919) % MANY), `${'x'.repeat(100)}${i}`)
    if (i % 500 === 0) await commit(store, backend)
  }
  await commit(store, backend)
}
const manyKey = (i: number): string => `key/${String(i).padStart(6, '0')}`

t.test('a long read takes many turns and sees one revision, through writes, commits and compactions', async (t) => {
  const clock = quickClock()
  const backend = new MemoryBackend()
  const store = await openStore(backend, { clock, cacheBytes: 100_000, compactionBatchLimit: 200 })
  await fillMany(store, backend)
  clock.turns = 'hand'
  clock.lookMs = 10
  const at = store.revision
  const asked = [
    query('key/', 'key0'),
    query('key/', 'key0', { order: descend, limit: 9000 }),
    query('key/', 'key0', { order: descend, target: SortTarget.value, limit: 5000 }),
    query('key/', 'key0', { keysOnly: true, order: ascend, target: SortTarget.mod }),
  ]
  const expected = asked.map((one) => rangeOf(store, one))
  const got = new Map<RangeQuery, unknown>()
  let compactions = 0
  const gotEncoded = new Map<RangeQuery, unknown>()
  for (const one of asked) {
    startRange(store, one, (outcome) => got.set(one, outcome))
    startRange(store, one, (outcome) => gotEncoded.set(one, outcome), WINDOW_BYTES)
  }
  t.equal(got.size + gotEncoded.size, 0, 'none was done in its first slice')
  let turns = 0
  for (; got.size + gotEncoded.size < 2 * asked.length && turns < 40_000; turns++) {
    await clock.turn()
    if (turns % 2 === 0) put(store, manyKey(turns % MANY), 'new')
    if (turns % 50 === 0) {
      const txn = store.beginWrite()
      deleteRange(txn, key(manyKey((turns * 31) % MANY)), key(manyKey(((turns * 31) % MANY) + 20)))
      txn.end()
    }
    if (turns % 100 === 0 && store.compact(store.revision).kind === 'ok') compactions++
    if (turns % 5 === 0) await commit(store, backend)
  }
  t.ok(turns > 500 && compactions > 5, `${turns} turns, ${compactions} compactions`)
  for (const [i, one] of asked.entries()) {
    t.ok(sameOutcome(got.get(one), expected[i]), `read ${i} is of revision ${at}`)
    t.ok(sameOutcome(gotEncoded.get(one), expected[i]), `encoded read ${i} is of revision ${at}`)
  }
  t.ok(store.cachedBytes <= 100_000, 'the cache keeps to its budget')
})

t.test('a long read does not use rows that the cache evicts between its slices', async (t) => {
  const clock = quickClock()
  const backend = new MemoryBackend()
  const store = await openStore(backend, { clock, cacheBytes: 300_000 })
  for (let i = 0; i < 1000; i++) put(store, manyKey(i), `${'x'.repeat(200)}${i}`)
  await commit(store, backend)
  const asked = [query('key/', 'key0'), query('key/', 'key0', { order: descend, target: SortTarget.value })]
  const expected = asked.map((one) => rangeOf(store, one))
  clock.turns = 'hand'
  clock.lookMs = 10
  for (const [i, one] of asked.entries()) {
    let got: unknown
    startRange(store, one, (outcome) => (got = outcome))
    for (let turns = 0; got === undefined && turns < 1000; turns++) {
      await clock.turn()
      for (let n = 0; n < 100; n++) put(store, 'other', 'z'.repeat(10_000))
      // The second commit reuses the memory of a row that the first evicted from the cache.
      await commit(store, backend)
      await commit(store, backend)
    }
    const outcome = expected[i]!
    if (outcome.kind !== 'ok') throw new Error(outcome.kind)
    t.ok(sameOutcome({ ...(got as object), revision: outcome.revision }, outcome), `read ${i}`)
  }
})

const sameOutcome = (got: unknown, expected: unknown): boolean => {
  const a = got as { count: number; more: boolean; revision: number; kvs: Uint8Array[] }
  const b = expected as typeof a
  return (
    a.count === b.count &&
    a.more === b.more &&
    a.revision === b.revision &&
    a.kvs.length === b.kvs.length &&
    a.kvs.every((kv, i) => Buffer.compare(kv, b.kvs[i]!) === 0)
  )
}

t.test('a list reads each chunk about once, and holds no chunk of which it shows little', async (t) => {
  const backend = new MemoryBackend()
  const store = await openStore(backend, { cacheBytes: 0 })
  await fillMany(store, backend)
  const chunks = backend.keyRowBytes / 16_384
  backend.reads = 0
  const outcome = rangeOf(store, query('key/', 'key0'))
  t.equal(outcome.kind === 'ok' && outcome.kvs.length, MANY)
  t.ok(backend.reads < chunks * 1.5, `${backend.reads} reads for ${Math.round(chunks)} chunks`)
  backend.reads = 0
  const encoded = await new Promise((done) => startRange(store, query('key/', 'key0'), done, 16 * 1024 * 1024))
  t.ok(sameOutcome(encoded, outcome))
  t.ok(backend.reads < chunks * 1.5 + 64, `${backend.reads} reads when encoded`)
  // One key in a hundred, spread over all chunks.
  const few = rangeOf(store, query('key/', 'key0', { limit: 200 }))
  if (few.kind !== 'ok') throw new Error(few.kind)
  const held = new Set(few.kvs.map((kv) => kv.buffer))
  const heldBytes = [...held].reduce((sum, buffer) => sum + buffer.byteLength, 0)
  // The copies lie in Node's pool, whose size depends on the version; they begin and end inside one of its buffers.
  t.ok(heldBytes < 200 * 300 + 2 * Buffer.poolSize, `${heldBytes} bytes held for 200 values`)
})

t.test('large values are encoded from their rows, in key order', async (t) => {
  const backend = new MemoryBackend()
  const store = await openStore(backend, { cacheBytes: 100_000 })
  const count = 5000
  for (let i = 0; i < count; i++) {
    put(store, manyKey((i * 7919) % count), `${'y'.repeat(5000)}${i}`)
    if (i % 100 === 0) await commit(store, backend)
  }
  await commit(store, backend)
  for (const set of [{}, { order: descend }, { limit: 10 }, { keysOnly: true }, { countOnly: true }]) {
    const asked = query('key/', 'key0', set)
    const encoded = await new Promise<unknown>((resolve) => {
      startRange(store, asked, (outcome) => resolve(outcome), WINDOW_BYTES)
    })
    t.ok(sameOutcome(encoded, rangeOf(store, asked)), JSON.stringify(set))
  }
})

t.test('a long list copies values that have a row each, and reads shared rows once', async (t) => {
  const backend = new MemoryBackend()
  const store = await openStore(backend, { cacheBytes: 100_000 })
  const [large, small] = [1000, 5000]
  for (let i = 0; i < large + small; i++) {
    put(store, manyKey(i), `${'y'.repeat(i < large ? 9000 + 10 * i : 10)}${i}`)
    if (i % 100 === 0) await commit(store, backend)
  }
  await commit(store, backend)
  const asked = query('key/', 'key0')
  const expected = rangeOf(store, asked)
  backend.reads = 0
  const encoded = await new Promise((done) => startRange(store, asked, done, WINDOW_BYTES))
  t.ok(sameOutcome(encoded, expected))
  t.ok(backend.scratchReads > large / 2, `${backend.scratchReads} reads without a buffer`)
  t.ok(backend.reads < large + small / 20, `${backend.reads} reads`)
})

/** Reads all pages of a list and returns their outcomes; `between` runs after each page. */
const pages = async (store: Store, limit: number, revision: number, between: () => Promise<void>) => {
  const outcomes: unknown[] = []
  let from = key('key/')
  for (;;) {
    const asked = Object.assign(new RangeQuery(from, key('key0')), { limit, revision })
    const expected = rangeOf(store, Object.assign(query(from, 'key0'), { limit, revision, minMod: 1 }))
    const got = await new Promise((done) => startRange(store, asked, done, WINDOW_BYTES))
    outcomes.push([got, expected])
    if (expected.kind !== 'ok') throw new Error(expected.kind)
    if (!expected.more) return outcomes as [unknown, unknown][]
    from = nextKey(new KeyValueView().load(expected.kvs.at(-1)!).key())
    await between()
  }
}

t.test('a list read page by page fetches rows for several pages at once', async (t) => {
  const backend = new MemoryBackend()
  const store = await openStore(backend, { cacheBytes: 100_000 })
  await fillMany(store, backend)
  const readsOf = async (list: () => Promise<unknown>): Promise<number> => {
    const before = backend.reads
    await list()
    return backend.reads - before
  }
  const whole = await readsOf(
    () => new Promise((done) => startRange(store, query('key/', 'key0'), done, 16 * 1024 * 1024)),
  )
  // `pages` also reads each page with a filter, which reads nothing ahead, to compare it: count those reads, to
  // subtract them.
  const alone = await readsOf(async () => {
    for (let i = 0; i < MANY; i += 500) rangeOf(store, query(manyKey(i), 'key0', { limit: 500, minMod: 1 }))
  })
  let outcomes: [unknown, unknown][] = []
  const both = await readsOf(async () => (outcomes = await pages(store, 500, 0, async () => undefined)))
  t.equal(outcomes.length, MANY / 500)
  for (const [i, [got, expected]] of outcomes.entries()) t.ok(sameOutcome(got, expected), `page ${i}`)
  t.ok(both - alone < 10 * whole, `${both - alone} rows read; ${alone} page by page, ${whole} in one go`)
})

t.test('pages show writes between them, or the requested revision', async (t) => {
  for (const isFixed of [false, true]) {
    const backend = new MemoryBackend()
    const store = await openStore(backend, { cacheBytes: 100_000 })
    await fillMany(store, backend)
    let turn = 0
    const outcomes = await pages(store, 300, isFixed ? store.revision : 0, async () => {
      turn++
      // Single keys, runs of them, and new ones between the others.
      for (let i = 0; i < MANY; i += 97) put(store, manyKey(i + (turn % 90)), 'new')
      for (let i = 0; i < 200; i++) put(store, manyKey((turn * 600 + i) % MANY), 'run')
      put(store, `${manyKey((turn * 330) % MANY)}/more`, 'between')
      const txn = store.beginWrite()
      deleteRange(txn, key(manyKey((turn * 420) % MANY)), key(manyKey(((turn * 420) % MANY) + 40)))
      txn.end()
      if (turn % 3 === 0) await commit(store, backend)
    })
    t.ok(outcomes.length > 50)
    for (const [i, [got, expected]] of outcomes.entries())
      if (!sameOutcome(got, expected)) t.fail(`page ${i} of ${isFixed ? 'one revision' : 'the newest state'}`)
  }
})

t.test('reads lists of several clients at a time', async (t) => {
  const backend = new MemoryBackend()
  const store = await openStore(backend, { cacheBytes: 100_000 })
  await fillMany(store, backend)
  const lists = await Promise.all([300, 700, 5000].map((limit) => pages(store, limit, 0, async () => undefined)))
  for (const list of lists) for (const [got, expected] of list) if (!sameOutcome(got, expected)) t.fail('a page')
  t.same(
    lists.map((list) => list.length),
    [67, 29, 4],
  )
})

t.test('reads growing values ahead only within the memory limit', async (t) => {
  const backend = new MemoryBackend()
  const store = await openStore(backend, { cacheBytes: 0 })
  for (let i = 0; i < 60; i++) put(store, manyKey(i), String(i % 10).repeat(i < 30 ? 5000 : 1_000_000))
  await commit(store, backend)
  const outcomes = await pages(store, 10, 0, async () => undefined)
  t.equal(outcomes.length, 6)
  for (const [i, [got, expected]] of outcomes.entries()) t.ok(sameOutcome(got, expected), `page ${i}`)
})
