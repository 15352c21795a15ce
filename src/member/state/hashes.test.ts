import t from 'tap'
import { commit, key, MemoryBackend, openStore, value } from '#support/core/mvcc.ts'
import { HandClock } from '#support/env.ts'
import { matches, rejects } from '#support/match.ts'
import { NO_LEASE } from '../../base/index.ts'
import { noMetrics } from '../../env/index.ts'
import { errors } from '../../proto/index.ts'
import type { CapturedState } from './backend-committer.ts'
import { Hashes } from './hashes.ts'

/** Each scan waits in `held` until the test lets it go on, or fails it. */
const setUp = async () => {
  const clock = new HandClock()
  const backend = new MemoryBackend()
  const store = await openStore(backend, { clock: new HandClock({ turns: 'process' }) })
  const held: ((failure?: Error) => void)[] = []
  const hold = (): Promise<void> =>
    new Promise((resolve, reject) => held.push((failure) => (failure === undefined ? resolve() : reject(failure))))
  const capture = async (): Promise<CapturedState> => {
    const view = backend.view()
    await hold()
    return { view } as CapturedState
  }
  const hashKv = store.hashKv.bind(store)
  store.hashKv = (...args) => hold().then(() => hashKv(...args))
  const put = async (): Promise<void> => {
    const txn = store.beginWrite()
    txn.put(key('k'), value('v'), NO_LEASE)
    txn.end()
    await commit(store, backend)
  }
  const running = async (): Promise<number> => {
    await clock.settle()
    return held.length
  }
  const hashes = new Hashes({ clock, store, committer: { capture }, metrics: noMetrics })
  return { hashes, store, put, running, goOn: (failure?: Error) => held.shift()!(failure) }
}

t.test('calls of Hash that arrive during a scan share the next one', async (t) => {
  const { hashes, put, running, goOn } = await setUp()
  const first = hashes.ofBackend()
  t.equal(await running(), 1)
  await put()
  const later = Array.from({ length: 100 }, () => hashes.ofBackend())
  t.equal(await running(), 1)
  goOn()
  const before = await first
  t.equal(await running(), 1)
  goOn()
  const after = new Set(await Promise.all(later))
  t.equal(after.size, 1)
  t.notOk(after.has(before), 'they see the write that came before them')
  t.equal(await running(), 0)
})

t.test('a failed scan fails only its own calls', async (t) => {
  const { hashes, running, goOn } = await setUp()
  const first = hashes.ofBackend()
  await running()
  const second = hashes.ofBackend()
  goOn(new Error('disk'))
  await rejects(t, first, /disk/)
  await running()
  goOn()
  t.type(await second, 'number')
})

t.test('calls of HashKV take turns, and a canceled one scans nothing', async (t) => {
  const { hashes, running, goOn } = await setUp()
  const calls = [{ canceled: false }, { canceled: false }, { canceled: false }]
  const [first, second, third] = calls.map((call) => hashes.ofKeysInTurn(0, call))
  t.equal(await running(), 1)
  calls[1]!.canceled = true
  goOn()
  t.equal((await first!).kind, 'ok')
  t.same(await second, { kind: 'refused', status: errors.contextCanceled })
  t.equal(await running(), 1)
  goOn()
  t.same(await third, await first)
})

t.test('waiting calls of HashKV are answered as before a compaction, which then finishes', async (t) => {
  const { hashes, store, put, running, goOn } = await setUp()
  const ask = (revision: number) => hashes.ofKeysInTurn(revision, { canceled: false })
  const answer = async <T>(call: Promise<T>): Promise<T> => {
    await running()
    goOn()
    return call
  }
  for (let round = 0; round < 2; round++) {
    for (let i = 0; i < 4; i++) await put()
    const revision = store.revision - 2
    const expected = await answer(ask(revision))
    const [first, second, newest] = [ask(revision), ask(revision), ask(0)]
    store.compact(store.revision)
    const late = ask(revision)
    for (const call of [first, second]) t.same(await answer(call), expected)
    matches(t, await answer(newest), { kind: 'ok', compactRevision: store.revision })
    t.same(await answer(late), { kind: 'refused', status: errors.compacted })
    await store.compacted()
  }
})

t.test('a waiting call of HashKV holds compacted revisions back for a limited time', async (t) => {
  const clock = new HandClock({ turns: 'process' })
  const backend = new MemoryBackend()
  const store = await openStore(backend, { clock })
  for (let i = 0; i < 4; i++) {
    const txn = store.beginWrite()
    txn.put(key('k'), value('v'), NO_LEASE)
    txn.end()
  }
  const reservation = store.reserveHashKv(3)
  store.compact(5)
  await clock.advance(1000)
  t.equal((await reservation.run()).kind, 'ok')
  t.equal(store.counts.compactedRevisions, 0)
  await clock.advance(300_000)
  await clock.advance(1000)
  t.equal(store.counts.compactedRevisions, 3)
  t.same(await reservation.run(), { kind: 'compacted' })
})

t.test('HashKV does not wait for Hash', async (t) => {
  const { hashes, running } = await setUp()
  void hashes.ofBackend()
  void hashes.ofKeysInTurn(0, { canceled: false })
  t.equal(await running(), 2)
})

t.test('a waiting call of HashKV does not read a closed store', async (t) => {
  const { hashes, store, running, goOn } = await setUp()
  const [, second] = [0, 0].map((revision) => hashes.ofKeysInTurn(revision, { canceled: false }))
  await running()
  await store.close()
  goOn()
  t.same(await second, { kind: 'refused', status: errors.stopped })
})
