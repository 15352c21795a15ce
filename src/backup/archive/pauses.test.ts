import t from 'tap'
import { Archive } from './archive.ts'
import { effectiveRestoreTime, listPauses } from './pauses.ts'
import { TestingArchive, timeOf } from '#support/backup/archive/archive.ts'

const SPAN = '0000000a'
const [ONE, TWO, THREE] = ['00000001', '00000002', '00000003']

const msOf = (second: number): number => timeOf(0) + second * 1000
const secondOf = (timeMs: number): number => (timeMs - timeOf(0)) / 1000

/** Each log is a writer, the revision that it starts after, and a script for `TestingArchive.scriptedLog`. */
const archiveOf = async (...logs: readonly (readonly [string, number, string])[]) => {
  const files = new TestingArchive()
  files.full(SPAN, 1, msOf(0))
  for (const [writer, after, script] of logs) files.scriptedLog(SPAN, writer, after, script)
  const archive = await Archive.open(files)
  const timeline = archive.timelines[0]!
  return {
    files,
    pauses: async () => (await listPauses(archive, timeline)).map(({ fromMs, toMs }) => [fromMs, toMs].map(secondOf)),
    stateAt: async (second: number) =>
      secondOf((await effectiveRestoreTime(archive, timeline, msOf(second))) ?? msOf(second)),
  }
}

t.test('a pause lasts from the last mark until the next archiver has fetched the changes', async (t) => {
  const { pauses, stateAt } = await archiveOf(
    [ONE, 1, 'start@0 put@5 seen@15'],
    [TWO, 2, 'start@60'],
    [THREE, 2, 'start@100 put@102 seen@112'],
  )
  t.same(await pauses(), [[15, 102]])
  const seconds = [10, 15, 16, 61, 101, 102, 120, 200]
  t.same(await Promise.all(seconds.map(stateAt)), [10, 15, 15, 15, 15, 102, 120, 112])
})

t.test('a pause may begin before the first mark', async (t) => {
  const { pauses, stateAt } = await archiveOf([ONE, 1, 'start@0'], [TWO, 1, 'start@30 put@30'])
  t.same([await pauses(), await stateAt(25)], [[[0, 30]], 0])
})

t.test('an interval without changes is no pause', async (t) => {
  const { pauses, stateAt } = await archiveOf([ONE, 1, 'start@0 put@5'], [TWO, 2, 'start@100 seen@110 put@115'])
  t.same([await pauses(), await stateAt(50)], [[], 50])
})

t.test('another archiver fills a pause, also from a log that is hours older', async (t) => {
  const idle = Array.from({ length: 1000 }, (_, i) => `seen@${10 * (i + 1)}`).join(' ')
  const { pauses, stateAt } = await archiveOf(
    [ONE, 1, `start@0 put@1 ${idle}`],
    [ONE, 2, 'start@10005 put@10005'],
    [TWO, 2, 'start@9000 seen@9010 start@10020 put@10020'],
  )
  t.same([await pauses(), await stateAt(9500)], [[], 9500])
})

t.test('the list skips the middle logs of an archiver, but a restore sees their pauses', async (t) => {
  const { files, pauses, stateAt } = await archiveOf(
    [ONE, 1, 'start@0 put@5'],
    [ONE, 2, 'start@10 put@10 start@70 put@70'],
    [ONE, 4, 'start@80 put@80 start@200 put@200'],
  )
  const opened = t.capture(files, 'open', files.open)
  t.same(await pauses(), [[80, 200]])
  t.equal(opened.calls.length, 2)
  t.equal(await stateAt(40), 10)
})
