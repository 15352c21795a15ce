// An archiver whose key file loses a key that its archive needs.
import { join } from 'node:path'
import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { matches } from '#support/match.ts'
import { DirectoryStore, SealedStore } from '#src/backup/archive/index.ts'
import { prune } from '#src/backup/archive/archiver/prune.ts'
import { testKey } from '#support/storage/encryption.ts'
import { silentLogger } from '#src/env/index.ts'
import { nodeFileSystem } from '#src/host/index.ts'
import { Archivers } from '../backup/archivers.ts'
import { freePort } from '../../support/ports.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { waitFor, waitForLog } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { filesIn, keysFlag, secretLedger } from './secrets.ts'

const workbench = new Workbench(t)
const [secrets, directory] = [secretLedger(), workbench.directory()]
const flag = keysFlag(directory, 'first')
const member = (await workbench.startCluster({ size: 1 })).members[0]!
const metrics = `127.0.0.1:${await freePort()}`
const flags = [flag, '--full-every=1h', `--metrics-listen=${metrics}`]
const archivers = new Archivers(workbench, member.endpoint, seededRandom(1), flags)
const backup = (command: string, ...args: string[]) =>
  quorateCommand(workbench, ['backup', command, `--from=${archivers.directory}`, ...args])
const restore = (keys: readonly string[], ...args: string[]) =>
  backup('restore', keysFlag(workbench.directory(), ...keys), `--output=${join(directory, 'restored.db')}`, ...args)
const wait = (what: string, condition: () => boolean | Promise<boolean>): Promise<unknown> =>
  waitFor(what, condition, { intervalMs: 50, detail: () => archivers.log })
const metric = async (name: string): Promise<number> =>
  Number(new RegExp(`^${name} (.*)`, 'm').exec(await (await fetch(`http://${metrics}/metrics`)).text())![1])
const fulls = (): string[] => filesIn(archivers.directory).filter((name) => /^full-\d.*\.db$/.test(name))
/** Waits for `count` full snapshots, then archives ten more revisions. */
const goOn = async (count: number): Promise<void> => {
  await wait(`${count} full snapshots`, () => fulls().length === count)
  await secrets.write(member, 10)
  await wait('the last revision', async () => (await metric('quorate_backup_revision')) === secrets.size + 1)
}

t.test('a running archiver takes a full snapshot, and reports what is locked', async (t) => {
  await archivers.following(archivers.start())
  await goOn(1)
  keysFlag(directory, 'second', 'first')
  await waitForLog(archivers, '["second","first"]')
  await goOn(1)
  t.equal(await metric('quorate_backup_missing_key_until_timestamp_seconds'), 0)
  keysFlag(directory, 'second')
  await goOn(2)
  await waitForLog(archivers, 'cannot be restored without a key')
  t.match(archivers.log, /"warn".*cannot be restored without a key.*"from":"20.*"until":"20.*the key \\"first\\"/)
  const firstSeconds = Number(fulls()[0]!.split('-')[2])
  t.equal(await metric('quorate_backup_missing_key_from_timestamp_seconds'), firstSeconds)
  t.ok((await metric('quorate_backup_missing_key_until_timestamp_seconds')) >= firstSeconds)
  matches(t, await restore(['second']), { code: 0, stdout: /revision 31\b/ })
  matches(t, await restore(['second', 'first'], '--to-revision=15'), { code: 0 }, 'the old key opens the old times')
  matches(t, await restore(['first']), { code: 1, stderr: /the key "second"/ }, 'an older state is never the newest')

  keysFlag(directory, 'second', 'first')
  await waitForLog(archivers, 'opens the whole archive again')
  t.equal(await metric('quorate_backup_missing_key_until_timestamp_seconds'), 0)
})

t.test('an archiver that starts with such a key file takes one full snapshot', async (t) => {
  await archivers.stop()
  keysFlag(directory, 'third')
  archivers.start()
  await goOn(3)
  await archivers.stop()
  const again = archivers.start()
  await waitForLog(
    {
      get log() {
        return again.stderr
      },
    },
    'cannot be restored without a key',
  )
  await goOn(3)
  t.notMatch(again.stderr, 'gap in the archive')
  await archivers.stop()
  matches(t, await backup('list', flag, '-w', 'json'), {
    code: 0,
    stdout: /"lastRevision":51\b/,
    stderr: /is left out/,
  })
  await member.kill()
  member.wipe()
  await member.start({ extra: [flag, `--quorate-restore-from=${archivers.directory}`] })
  t.same(await secrets.lostOn(member), [])
})

t.test('locked files are retained as long as they would be with their keys', async (t) => {
  const names = filesIn(archivers.directory)
  const removedBy = (ids: readonly string[], oldestMs: number): Promise<string[]> => {
    const files = new DirectoryStore({ fs: nodeFileSystem(), path: archivers.directory })
    files.remove = async () => undefined
    const store = new SealedStore(
      files,
      ids.map((id) => testKey(id)),
    )
    const keepMs = 86_400_000
    return prune({ store, logger: silentLogger, nowMs: oldestMs + keepMs, keepMs, currentTimeline: undefined })
  }
  const times = names.map((name) => Number(name.split('-')[2]) * 1000)
  const counts = new Set<number>()
  const endMs = Date.now() + 2000
  for (let nowMs = Math.min(...times); nowMs < endMs; nowMs += 250) {
    const [locked, open] = [await removedBy(['third'], nowMs), await removedBy(['third', 'second', 'first'], nowMs)]
    if (locked.some((name) => !open.includes(name))) t.fail(`removed too early: ${locked.join()}`)
    counts.add(locked.length)
  }
  const lastSpan = names[times.indexOf(Math.max(...times))]!.split(/[-.]/)[3]!
  const older = names.filter((name) => !name.includes(lastSpan))
  t.same([Math.min(...counts), Math.max(...counts)], [0, older.length], 'all but the last span are deleted eventually')
})
