// Choice of the member's store at a start, when stores are corrupt or incomplete.
import t from 'tap'
import { index, term } from '../../base/index.ts'
import { type Backend, type BackendRow, silentLogger, StoreFileCorrupt, type StoreDirectory } from '../../env/index.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { matches, rejects } from '#support/match.ts'
import { appliedIndexOf, catchUpStore, logStartMax, openNewestStore, RECEIVED_INDEX } from './stores.ts'
import { appliedRows, MemoryDirectories } from '#support/member/snapshot.ts'

const row: BackendRow = { bucket: 'lease', key: Buffer.from('l'), value: Buffer.from('v') }
/** Like `appliedRows`, for a received store that is not completed. */
const receivedRows = (at: number): BackendRow[] =>
  appliedRows(index(at), 1).map((row, i) => (i === 0 ? { ...row, key: RECEIVED_INDEX } : row))

/** Directories with these rows; `undefined` stands for a corrupt store. */
const world = async (stores: Partial<Record<StoreDirectory, readonly BackendRow[] | undefined>>) => {
  const directories = new MemoryDirectories(() => new MemoryBackend())
  const corrupt = new Set<StoreDirectory>()
  for (const [name, rows] of Object.entries(stores)) {
    const directory = name as StoreDirectory
    const backend = new MemoryBackend()
    await backend.write(rows ?? [])
    directories.slots.set(directory, backend)
    if (rows === undefined) corrupt.add(directory)
  }
  const open = directories.open.bind(directories)
  directories.open = async (directory): Promise<Backend> => {
    if (corrupt.has(directory) && directories.slots.has(directory))
      throw new StoreFileCorrupt(`${directory}/000005.ldb`, 'damaged')
    return open(directory)
  }
  return { directories, parts: { directories, logger: silentLogger } }
}

t.test('a corrupt store is replaced by the other one or a new one, if the log has all later entries', async (t) => {
  const cases: [Parameters<typeof world>[0], { directory: StoreDirectory; applied: number }][] = [
    [{ store: undefined }, { directory: 'store', applied: 0 }],
    [{ 'store.next': undefined }, { directory: 'store', applied: 0 }],
    [
      { store: appliedRows(index(7), 1), 'store.next': undefined },
      { directory: 'store', applied: 7 },
    ],
    [
      { store: undefined, 'store.next': appliedRows(index(9), 1) },
      { directory: 'store.next', applied: 9 },
    ],
  ]
  for (const [stores, expected] of cases) {
    const asked: number[] = []
    const { directories, parts } = await world(stores)
    const opened = await openNewestStore(parts, async (from) => asked.push(from) > 0)
    matches(t, { directory: opened.directory, applied: appliedIndexOf(opened.backend) }, expected)
    t.same(asked, [expected.applied], 'the log was asked for what follows on the good one')
    t.ok(directories.steps.some((step) => step.endsWith('aside')))
  }
})

t.test('a corrupt store that the log cannot replace fails the start and is kept', async (t) => {
  const { directories, parts } = await world({ store: appliedRows(index(7), 1), 'store.next': undefined })
  await rejects(t, openNewestStore(parts), { name: 'StoreFileCorrupt', message: 'store.next/000005.ldb: damaged' })
  t.same(directories.steps, ['open store', 'close store'])
})

t.test('rows without an applied index are set aside', async (t) => {
  const { directories, parts } = await world({ store: [row] })
  const calls = t.capture(directories, 'setAside', directories.setAside)
  const { backend } = await openNewestStore(parts)
  t.same(calls.args(), [['store']])
  t.equal(backend.get('lease', row.key), undefined)
})

t.test('a received store that lost the batch which completed it is completed again', async (t) => {
  const { directories, parts } = await world({ 'store.next': [row, ...receivedRows(20)] })
  const opened = await openNewestStore(parts)
  t.equal(await logStartMax(directories, opened), undefined, 'the log may begin with it')
  const store = await catchUpStore(parts, opened, { index: index(20), term: term(1) })
  t.equal(appliedIndexOf(store.backend), 20)
  t.ok(store.backend.get('lease', row.key))
})

t.test("the log must start at the store's index, unless a received store waits", async (t) => {
  const alone = await world({ store: appliedRows(index(7), 1) })
  t.equal(await logStartMax(alone.directories, await openNewestStore(alone.parts)), 7)
  const waiting = await world({ store: appliedRows(index(7), 1), 'store.next': receivedRows(20) })
  t.equal(await logStartMax(waiting.directories, await openNewestStore(waiting.parts)), undefined)
})

t.test('a log is never replayed over a received store', async (t) => {
  const received = [row, ...receivedRows(20)]
  for (const stores of [
    { store: undefined, 'store.next': received },
    { store: received, 'store.next': undefined },
    { store: received, 'store.next': [] },
    { 'store.next': received },
  ]) {
    const { directories, parts } = await world(stores)
    const { backend, directory } = await catchUpStore(parts, await openNewestStore(parts, async () => true), undefined)
    t.equal(backend.get('lease', row.key), undefined)
    t.same(await directories.list(), [directory])
  }
})

t.test('a received store to which an earlier release has applied entries is corrupt', async (t) => {
  const { directories, parts } = await world({ 'store.next': [row, ...receivedRows(20), ...appliedRows(index(30), 1)] })
  await rejects(t, openNewestStore(parts), { name: 'StoreFileCorrupt', message: /that held them/ })
  t.same(await directories.list(), ['store.next'])
  const { backend } = await openNewestStore(parts, async () => true)
  t.equal(appliedIndexOf(backend), 0)
  t.ok(directories.steps.some((step) => step.endsWith('aside')))
})

t.test('a received store is closed when the disk refuses to complete it', async (t) => {
  const { directories, parts } = await world({ store: appliedRows(index(7), 1), 'store.next': receivedRows(9) })
  const opened = await openNewestStore(parts)
  directories.sync = () => Promise.reject(new Error('no space left'))
  await rejects(t, catchUpStore(parts, opened, { index: index(9), term: term(1) }), { message: 'no space left' })
  t.equal(directories.steps.at(-1), 'close store.next')
})

t.test('the newest store is closed when the disk refuses to remove or set aside the other', async (t) => {
  for (const other of [appliedRows(index(5), 1), undefined]) {
    const { directories, parts } = await world({ store: appliedRows(index(7), 1), 'store.next': other })
    directories.remove = directories.setAside = () => Promise.reject(new Error('read-only file system'))
    const opening = openNewestStore(parts, async () => true)
    await rejects(t, opening, { message: 'read-only file system' })
    t.ok(directories.steps.includes('close store'), directories.steps.join())
  }
})
