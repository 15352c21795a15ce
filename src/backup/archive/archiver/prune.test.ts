import t from 'tap'
import { silentLogger } from '../../../env/index.js'
import { Archive } from '../archive.js'
import { cover, NotInArchive } from '../point-in-time.js'
import { HOUR_MS, TestingArchive, timeOf } from '#support/backup/archive/archive.js'
import { type PruneOptions, prune } from './prune.js'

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
    await cover(await Archive.open(store), timeline, first, 100)
    t.equal(timelines.length, keepHours > 90 ? 2 : 1, `${keepHours} h: the old span`)
    t.equal(removed.length > 0, keepHours < 80, `${removed.length} files`)
    await t.rejects(cover(await Archive.open(store), timeline, first, 101), NotInArchive)
  }
})
