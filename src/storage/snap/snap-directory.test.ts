import { readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { index, term, type MemberId } from '../../base/index.ts'
import { silentLogger, type LogSnapshot } from '../../env/index.ts'
import { nodeFileSystem } from '../../host/index.ts'
import { temporaryDirectory } from '#support/host.ts'
import { WalCorrupt } from '../format/errors.ts'
import { listSnapFiles, loadSnapFile, purgeSnapFiles, readSnapFile, saveSnapFile } from './snap-directory.ts'
import { encodeSnapFile } from './snap-file.ts'

const fs = nodeFileSystem()

const snapshotAt = (at: number, data = 'data'): LogSnapshot => ({
  index: index(at),
  term: term(2),
  confState: {
    voters: [1n, 0xffff_ffff_ffff_ffffn] as MemberId[],
    learners: [3n] as MemberId[],
    votersOutgoing: [],
    learnersNext: [],
    autoLeave: false,
  },
  data: Buffer.from(data),
})

t.test('writes under a temporary name, and lists newest first', async (t) => {
  const dir = temporaryDirectory(t)
  for (const at of [5, 300, 70_000]) await saveSnapFile(fs, dir, snapshotAt(at))
  writeFileSync(join(dir, 'db'), 'x')
  writeFileSync(join(dir, 'zz-1.snap'), 'x')
  t.same(
    (await listSnapFiles(fs, dir)).map((file) => file.index),
    [70_000, 300, 5],
  )
  t.notOk(readdirSync(dir).some((name) => name.startsWith('tmp')))
  t.same(await listSnapFiles(fs, join(dir, 'missing')), [])
  await saveSnapFile(fs, dir, snapshotAt(300, 'again'))
  const again = await loadSnapFile(fs, dir, (await listSnapFiles(fs, dir))[1]!, silentLogger)
  t.equal(Buffer.from(again?.data ?? []).toString(), 'again')
})

t.test('renames files that are broken, empty or misnamed', async (t) => {
  const dir = temporaryDirectory(t)
  const name = (at: number) => `0000000000000002-${at.toString(16).padStart(16, '0')}.snap`
  writeFileSync(join(dir, name(1)), '')
  writeFileSync(join(dir, name(2)), 'nonsense')
  writeFileSync(join(dir, name(3)), encodeSnapFile(snapshotAt(4)))
  for (const file of await listSnapFiles(fs, dir)) t.equal(await loadSnapFile(fs, dir, file, silentLogger), undefined)
  t.same(
    readdirSync(dir),
    [1, 2, 3].map((at) => `${name(at)}.broken`),
  )
  await t.rejects(readSnapFile(fs, join(dir, `${name(2)}.broken`)), WalCorrupt)
})

t.test('purges the oldest files of each kind', async (t) => {
  const dir = temporaryDirectory(t)
  for (const at of [1, 2, 3]) await saveSnapFile(fs, dir, snapshotAt(at))
  for (const at of [1, 2, 3]) writeFileSync(join(dir, `000000000000000${at}.snap.db`), 'x')
  t.same(await purgeSnapFiles(fs, dir, 0, undefined), [], '0 keeps all')
  await purgeSnapFiles(fs, dir, 2, undefined)
  t.same(readdirSync(dir), [
    '0000000000000002-0000000000000002.snap',
    '0000000000000002-0000000000000003.snap',
    '0000000000000002.snap.db',
    '0000000000000003.snap.db',
  ])
  await purgeSnapFiles(fs, dir, 1, '0000000000000002-0000000000000002.snap')
  t.ok(readdirSync(dir).includes('0000000000000002-0000000000000002.snap'), 'never the one that recovery needs')
})
