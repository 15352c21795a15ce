import t from 'tap'
import { silentLogger } from '../../../env/index.ts'
import { Archive } from '../archive.ts'
import { findCoveringLogs, NotInArchive } from '../point-in-time.ts'
import { HOUR_MS, TestingArchive, putRecord, timeOf } from '#support/backup/archive/archive.ts'
import { matches } from '#support/match.ts'
import { type PruneOptions, prune } from './prune.ts'

t.test('removes only files that no kept point in time needs', async (t) => {
  for (const keepHours of [1, 10, 24, 30, 55, 71, 99, 200]) {
    const store = new TestingArchive()
    // An old timeline, then one with daily snapshots and two archivers, one of which stopped at revision 47.
    store.full('0000000a', 1)
    store.log('0000000a', '00000001', 1, 10)
    for (const revision of [20, 44, 68, 92]) store.full('0000000b', revision)
    for (let after = 18; after < 100; after++) store.log('0000000b', '00000002', after, after + 1)
    store.log('0000000b', '00000003', 40, 47)

    const options: Omit<PruneOptions, 'keepMs'> = {
      store,
      logger: silentLogger,
      nowMs: timeOf(100),
      currentTimeline: '0000000b',
    }
    const removed = await prune({ ...options, keepMs: keepHours * HOUR_MS })
    t.same(await prune({ ...options, keepMs: keepHours * HOUR_MS }), [], 'nothing is left to remove')
    const { timelines } = await Archive.open(store)
    const timeline = timelines.at(-1)!
    const first = timeline.fulls[0]!
    t.ok(first.revision <= Math.max(20, 100 - keepHours), `${keepHours} h: from revision ${first.revision} on`)
    t.ok(first.revision + 24 > Math.min(92, 100 - keepHours), `${keepHours} h: and no more than needed`)
    await findCoveringLogs(await Archive.open(store), timeline, first, 100)
    t.equal(timelines.length, keepHours > 80 ? 2 : 1, `${keepHours} h: the old span`)
    t.equal(removed.length > 0, keepHours < 80, `${removed.length} files`)
    await t.rejects(findCoveringLogs(await Archive.open(store), timeline, first, 101), NotInArchive)
  }
})

/** Prunes at an hour as the archiver of the timeline b, which keeps ten hours. Returns what is left of a. */
const pruneAt = async (store: TestingArchive, hour: number) => {
  const warnings: string[] = []
  const logger = { ...silentLogger, warn: (message: string) => void warnings.push(message) }
  await prune({ store, logger, nowMs: timeOf(hour), keepMs: 10 * HOUR_MS, currentTimeline: '0000000b' })
  const { fulls = [], logs = [] } = (await Archive.open(store)).timelines.find(({ id }) => id === '0000000a') ?? {}
  return { fulls: fulls.map(({ revision }) => revision), logs: logs.length, warnings }
}

/** Timeline a has snapshots at the hours 1 and 5, and ends at hour 50 in a log that began at hour 5. */
const archiveWithA = async (): Promise<TestingArchive> => {
  const store = new TestingArchive()
  for (const revision of [1, 5]) await store.soundFull('0000000a', revision)
  store.log('0000000a', '00000001', 1, 5)
  store.log('0000000a', '00000001', 5, 50)
  return store
}

t.test('the last state of a timeline stays until a later snapshot is old enough', async (t) => {
  const store = await archiveWithA()
  const lastState = { fulls: [5], logs: 1, warnings: [] }
  store.full('0000000c', 40)
  store.log('0000000b', '00000002', 100, 101)
  t.same(await pruneAt(store, 200), lastState, 'neither a log nor a snapshot from before its end replaces it')
  store.full('0000000b', 200)
  t.same(await pruneAt(store, 209), lastState)
  t.same(await pruneAt(store, 210), { fulls: [], logs: 0, warnings: [] })
})

t.test('leaves a timeline alone while another archiver writes it, also with the same cluster ID', async (t) => {
  const store = await archiveWithA()
  store.log('0000000b', '00000002', 520, 550, -500 * HOUR_MS)
  matches(t, await pruneAt(store, 50.1), { fulls: [1, 5], logs: 2, warnings: [/another archiver.*its own --to/] })
  t.same(await pruneAt(store, 51), { fulls: [5], logs: 1, warnings: [] })
})

t.test('warns of another archiver only if its history differs', async (t) => {
  const busy = 'start@0 put@5 put@10'
  for (const [what, own, other, value, warnings] of [
    ['both idle', 'start@0 seen@10', 'start@0 seen@10', undefined, 0],
    ['level', `${busy} put@15`, busy, 'v', 0],
    ['behind', `${busy} put@15 put@16`, busy, 'v', 0],
    ['ahead', busy, busy, 'v', 0],
    ['another value at the same revision', `${busy} put@15`, busy, 'w', 1],
    ['another value, and behind', `${busy} put@15 put@16`, busy, 'w', 1],
    ['only one idle', busy, 'start@0 seen@10', undefined, 1],
  ] as const) {
    const store = new TestingArchive()
    store.scriptedLog('0000000b', '00000002', 1, own)
    store.scriptedLog('0000000a', '00000001', 1, other)
    if (value !== undefined)
      store.change('00000001', (bytes) => Buffer.concat([bytes, putRecord(4, timeOf(0) + 15_000, value)]))
    const left = await pruneAt(store, 0.1)
    t.same([left.logs, left.warnings.length], [1, warnings], what)
  }
})

t.test('waits for the next mark of a timeline that was written just before its own began', async (t) => {
  const store = await archiveWithA()
  store.log('0000000b', '00000002', 50, 50)
  t.same(await pruneAt(store, 50.001), { fulls: [1, 5], logs: 2, warnings: [] })
  t.same(await pruneAt(store, 50.1), { fulls: [5], logs: 1, warnings: [] })
})

t.test('an unreadable timeline stays, and the others are pruned', async (t) => {
  const store = await archiveWithA()
  for (const revision of [60, 70]) store.full('0000000b', revision)
  store.open = () => Promise.reject(new Error('in cold storage'))
  matches(t, await pruneAt(store, 100), { fulls: [1, 5], warnings: [/cannot remove/] })
  t.equal((await Archive.open(store)).timelines.at(-1)!.fulls.length, 1)
})

t.test('older snapshots of a stopped timeline stay if the last one is corrupt', async (t) => {
  const store = await archiveWithA()
  store.full('0000000a', 5)
  matches(t, await pruneAt(store, 100), { fulls: [1, 5], logs: 2, warnings: [/cannot remove/] })
})

t.test(
  'only a later timeline or one of the same history replaces a stopped one, however often it is pruned',
  async (t) => {
    for (const [what, firstHour, ahead, fulls] of [
      ['another cluster', 40, 500, [5]],
      ['a second archiver', 40, 0, []],
      ['a gap within the rounding of names', 50, 500, []],
    ] as const) {
      const store = await archiveWithA()
      for (let hour = firstHour; hour < 100; hour += 5) {
        store.full('0000000b', hour + ahead, timeOf(hour))
        store.log('0000000b', '00000002', hour + ahead, hour + ahead + 5, -ahead * HOUR_MS - 1)
        await pruneAt(store, hour + 5)
      }
      t.same((await pruneAt(store, 100)).fulls, fulls, what)
      const archive = await Archive.open(store)
      const own = archive.timelines.at(-1)!
      t.same([own.fulls.length, own.logs.length], [2, 2 + fulls.length])
      await findCoveringLogs(archive, own, own.fulls[0]!, 100 + ahead)
    }
  },
)
