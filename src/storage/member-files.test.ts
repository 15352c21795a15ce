import t from 'tap'
import { seededRandom } from '#support/base.ts'
import * as log from './format/segment-name.ts'
import { isOwnPath, movedLogName, etcdOriginalsDirName } from './member-files.ts'
import { ARRIVING_DATABASE, receivedDatabaseName, snapFileName } from './snap/snap-directory.ts'

t.test('recognises each name that is made, but not with an addition or in another directory', async (t) => {
  const random = seededRandom()
  const wrong: string[] = []
  for (let round = 0; round < 200; round++) {
    const [a, b, small] = [random.below(2 ** 30), random.below(2 ** 30), 1 + random.below(20)]
    const segment = log.segmentName(a, b)
    const finished = [snapFileName(a, b), snapFileName(a, b, 'checkpoint'), receivedDatabaseName(a), 'db']
    const temporary = [log.removedSegmentName(segment), log.preparedSegmentName(a), log.SEALED_SEGMENT]
    const original = `${etcdOriginalsDirName(small)}/member`
    const sorts = [
      {
        directory: random.pick(['wal', 'wal.damaged', 'wal/wal.damaged', movedLogName(small), `${original}/wal`]),
        names: [segment, log.brokenSegmentName(segment), ...temporary],
      },
      {
        directory: random.pick(['snap', 'snap.damaged', `${original}/snap`]),
        names: [...finished, ...finished.map((name) => `tmp-${name}`), ARRIVING_DATABASE, `tmp${a}`, `db.tmp.${a}`],
      },
      {
        directory: random.pick(['store', 'store.next.broken', 'store.damaged']),
        names: ['CURRENT', 'MANIFEST-000002', '000003.log', '00000001.val'],
      },
    ]
    for (const { directory, names } of sorts) {
      const [name, added] = [random.pick(names), random.pick(['.bak', '~', 'x', '.', '-copy', '\n'])]
      const other = random.pick(sorts.filter((sort) => sort.directory !== directory)).directory
      const path = `${directory}/${name}`
      const misses = [path + added, `${directory}/${added}${name}`, `${directory}${added}/${name}`, `${other}/${name}`]
      if (!isOwnPath('member', path) || isOwnPath('member', path, true)) wrong.push(path)
      wrong.push(...misses.filter((miss) => isOwnPath('member', miss)))
    }
  }
  t.same(wrong, [])
})
