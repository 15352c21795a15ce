import t from 'tap'
import { HOUR_MS, TestingArchive, timeOf } from '#support/backup/archive/archive.ts'
import { History, watchResponse } from '#support/backup/archive/history.ts'
import { matches, rejects } from '#support/match.ts'
import { KeyRefused, silentLogger } from '../../env/index.ts'
import { Archive } from './archive.ts'
import { prune } from './archiver/prune.ts'
import { findResumePoint } from './archiver/resume.ts'
import { verifyArchive } from './inspect.ts'
import { fullSnapshotName, logName } from './names.ts'
import { encodeRecord, encodeStartRecord, RecordKind } from './records.ts'
import { explainS3Error } from '../../s3/errors.ts'

const TIMELINE = '0000000a'
const KEYS = ['a', 'b', 'c']
const history = new History()
while (history.revision < 5) history.toggle(KEYS)

/**
 * Builds an archive from one script for each archiver. `|` separates logs, `>3` starts a watch after revision 3, and
 * `4ab` is a response with these keys of revision 4. `+` makes it a fragment, `!` corrupts it, and `/` cuts it off.
 * `?100` is that many unreadable bytes.
 */
const archiveOf = async (snapshot: number, scripts: string[], stepMs = 1000): Promise<TestingArchive> => {
  const files = new TestingArchive()
  files.append(fullSnapshotName(snapshot, timeOf(0), TIMELINE), await history.snapshot(snapshot))
  for (const [writer, script] of scripts.entries()) {
    for (const [i, log] of script.split(' | ').entries()) {
      const timeMs = timeOf(0) + (i - 1) * stepMs
      const name = logName(Number(log[1]), timeMs, TIMELINE, `0000000${writer}`)
      for (const word of log.split(' ')) files.append(name, recordOf(word, timeMs))
    }
  }
  return files
}

const recordOf = (word: string, timeMs: number): Uint8Array => {
  if (word.startsWith('?')) return new Uint8Array(Number(word.slice(1)))
  if (word.startsWith('>')) {
    return encodeRecord(
      RecordKind.start,
      timeMs,
      encodeStartRecord({ format: 1, cluster: 'c', after: Number(word[1]) }),
    )
  }
  const events = history.events(Number(word[0])).filter((_, i) => word.includes(KEYS[i]!))
  const record = encodeRecord(RecordKind.events, timeMs, watchResponse(events, word.includes('+')))
  if (word.includes('!')) record[record.length - 1]! ^= 1
  return word.includes('/') ? record.subarray(0, -1) : record
}

const newestOf = async (files: TestingArchive): Promise<number> =>
  history.restore(await Archive.open(files), { kind: 'newest' })

const pruneAll = (store: TestingArchive): Promise<string[]> =>
  prune({ store, logger: silentLogger, nowMs: timeOf(9), keepMs: 1, currentTimeline: TIMELINE })

for (const [title, ...scripts] of [
  ['a revision in two logs', '>2 3abc 4a+ | >3 4bc 5abc'],
  ['a revision in three logs', '>2 3abc 4a+ | >3 4b+ | >3 4c 5abc'],
  ['two split revisions in a row', '>2 3abc 4a+ | >3 4bc 5ab+ | >4 5c'],
  ['a last fragment that ends with its revision', '>2 3abc 4abc+ | >3 5abc'],
  ['a watch that restarts in the next log', '>2 3abc 4a+ | >3 >3 4abc 5abc'],
  ['a watch that restarts at the end of a log', '>2 3abc 4a+ >3 | >3 4abc 5abc'],
  ['the last fragment of a killed archiver', '>2 3abc 4a+', '>3 4abc 5abc'],
  ['a cut fragment of a killed archiver', '>2 3abc 4a+/', '>3 4abc 5abc'],
  ['a small unreadable record at the end of a log', '>2 3abc ?100 | >3 4abc 5abc'],
  ['a part of a repeated revision', '>2 3abc >3 3a+ 4abc 5abc'],
  ['a corrupt fragment that another archiver has', '>2 3abc 4a+! | >3 4bc 5abc', '>3 4abc'],
]) {
  t.test(`restores ${title}`, async (t) => {
    for (const snapshot of [2, 3, 4]) {
      for (const stepMs of [1000, -1000]) {
        const files = await archiveOf(snapshot, scripts, stepMs)
        t.equal(await newestOf(files), 5)
        await pruneAll(files)
        t.equal(await newestOf(files), 5, 'after pruning')
      }
    }
  })
}

t.test('finds the first fragment in a log that is much older than the snapshot', async (t) => {
  t.equal(await newestOf(await archiveOf(3, ['>2 3abc 4a+ | >3 4bc'], 9 * HOUR_MS)), 4)
})

t.test('refuses a split revision with a corrupt fragment, and the archiver begins anew', async (t) => {
  const message = /revision 4 begins in log-3-\S+, which is corrupt; revision 3 can be restored$/
  for (const fragments of ['4ab+!', '4a+! 4b+', '4a+ 4b+!', '4ab+/', '?300000']) {
    const files = await archiveOf(3, [`>2 3abc ${fragments} | >3 4c 5abc`])
    await pruneAll(files)
    await rejects(t, newestOf(files), { message })
    matches(t, (await findResumePoint(files, false)).gap, message)
    const archive = await Archive.open(files)
    t.equal(await history.restore(archive, { kind: 'revision', revision: 3 }), 3)
    const problems: string[] = []
    for await (const { problem = '' } of verifyArchive(archive)) problems.push(problem)
    t.ok(problems.some((problem) => message.test(problem)))
    files.append(fullSnapshotName(5, timeOf(1), TIMELINE), await history.snapshot(5))
    await rejects(t, history.restore(await Archive.open(files), { kind: 'revision', revision: 4 }), {
      message: /and so can the snapshot of revision 5$/,
    })
    t.equal(await newestOf(files), 5)
  }
})

t.test('refuses a log that lacks its first revision', async (t) => {
  await rejects(t, newestOf(await archiveOf(2, ['>2 3abc | >3 5abc'])), { message: /revisions 4 to 4 are missing$/ })
})

t.test('a log that ends at the snapshot may be corrupt, or lack its key', async (t) => {
  t.equal(await newestOf(await archiveOf(3, ['>2 3a+ 3bc! | >3 4abc'])), 4)
  const files = await archiveOf(3, ['>2 3abc | >3 4abc'], 9 * HOUR_MS)
  const open = files.open.bind(files)
  files.open = (name) => (name.startsWith('log-3-') ? Promise.reject(new KeyRefused('no key')) : open(name))
  t.equal(await newestOf(files), 4)
  t.equal((await pruneAll(files)).length, 1)
})

t.test('a log that ends at the snapshot may be unreadable, if it is too old for a split', async (t) => {
  const failing = async (name: string, stepMs: number): Promise<TestingArchive> => {
    const files = await archiveOf(3, ['>1 2abc | >2 3abc | >3 4abc'], stepMs)
    const open = files.open.bind(files)
    files.open = (file) =>
      file.startsWith('log-3-') ? Promise.reject(explainS3Error(file, 'read', { name })) : open(file)
    return files
  }
  for (const name of ['InvalidObjectState', 'KMS.DisabledException', 'AccessDenied']) {
    const files = await failing(name, 9 * HOUR_MS)
    t.equal(await newestOf(files), 4)
    t.equal((await findResumePoint(files, false)).position?.revisions.complete, 4)
    matches(t, await pruneAll(files), [/^log-2-/])
    const recent = await Archive.open(await failing(name, 1000))
    await rejects(t, history.restore(recent, { kind: 'newest' }), { message: /^log-3-/ })
    // The restore reads a recent log anyway, so it does not show what the search for a split does.
    const timeline = recent.timelines[0]!
    await rejects(t, recent.splitBefore(timeline, timeline.logs.at(-1)!), { message: /^log-3-/ })
  }
})
