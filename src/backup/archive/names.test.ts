import t from 'tap'
import { matches } from '#support/match.ts'
import { fullSnapshotName, isArchiveName, logName, timelinesOf } from './names.ts'

t.test('finds files by their names and ignores all others', async (t) => {
  const names = [
    logName(4, 2_999, '0000000b', 'aaaaaaaa'),
    fullSnapshotName(7, 1_000, '0000000a'),
    logName(6, 1_500, '0000000a', 'aaaaaaaa'),
    fullSnapshotName(3, 500, '0000000a'),
    'full-x.db',
    'full-7-1-0000000a.db.part',
    '.aaaaaaaa-0.part',
    'lost+found',
  ]
  t.same(names.map(isArchiveName), [true, true, true, true, false, false, false, false])
  const timelines = timelinesOf(names.map((name) => ({ name, sizeBytes: 1 })))
  matches(t, timelines, [
    {
      id: '0000000a',
      fulls: [
        { revision: 3, timeMs: 1_000 },
        { revision: 7, timeMs: 1_000 },
      ],
      logs: [{ after: 6, timeMs: 1_000, writer: 'aaaaaaaa' }],
    },
    { id: '0000000b', fulls: [], logs: [{ after: 4, timeMs: 2_000 }] },
  ])
})
