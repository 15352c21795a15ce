// Encrypted archives, and restores that make encrypted members.
import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { containing, matches } from '#support/match.ts'
import { Archivers } from '../backup/archivers.ts'
import type { CommandResult } from '../../support/etcdctl.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { missing, mustFindTool } from '../../support/repository.ts'
import { waitFor, waitForLog } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { filesIn, keysFlag, plainFiles, stampOf, addSecretUsers, secretLedger } from './secrets.ts'

const workbench = new Workbench(t)
const run = (...args: string[]): Promise<CommandResult> => quorateCommand(workbench, args)
const [secrets, directory] = [secretLedger(), workbench.directory()]
const flag = keysFlag(directory, 'old')
const member = (await workbench.startCluster({ size: 1, flags: [flag] })).members[0]!
const archivers = new Archivers(workbench, member.endpoint, seededRandom(1), [flag, '--full-every=1h'])
const from = `--from=${archivers.directory}`
const snapshot = join(directory, 'snapshot.db')

t.test('an archive continues through a kill and a key rotation', async (t) => {
  await addSecretUsers(member)
  await secrets.write(member, 300)
  archivers.start()
  await waitForLog(archivers, 'saved a full snapshot')
  await secrets.write(member, 50)
  await archivers.kill()
  await archivers.following(archivers.start())
  keysFlag(directory, 'new', 'old')
  await waitForLog(archivers, '["new","old"]')
  await secrets.write(member, 50)
  const isWhole = async (): Promise<boolean> =>
    (await run('backup', 'list', from, flag, '-w', 'json')).stdout.includes('"lastRevision":401')
  await waitFor('the last revision', isWhole)
  await archivers.kill()
  t.same(plainFiles(archivers.directory), [])
  matches(t, await run('backup', 'verify', from, flag), {
    code: 0,
    stdout: containing('encryption: ok (keys new old, plain none)'),
  })
  matches(t, await run('snapshot', 'save', '--endpoints', member.endpoint, flag, snapshot), {
    code: 128,
    stderr: containing('a snapshot cannot be encrypted'),
  })
  t.notOk(existsSync(snapshot))
  matches(t, await run('snapshot', 'save', '--endpoints', member.endpoint, snapshot), { code: 0 })
})

t.test('a missing key neither restores an older state nor continues the archive in plaintext', async (t) => {
  const stamp = stampOf(archivers.directory)
  const restored = await run(
    'backup',
    'restore',
    from,
    keysFlag(workbench.directory(), 'old'),
    `--output=${directory}/x`,
  )
  matches(t, restored, { code: 1, stderr: /the key "new", which is not in the key file/ })
  const continued = await run('backup', 'run', '--endpoints', member.endpoint, '--to', archivers.directory)
  matches(t, continued, { code: 1, stderr: /no key file was given/ })
  t.same(stampOf(archivers.directory), stamp)
})

t.test('corruption is reported as corruption', async (t) => {
  const copy = workbench.directory()
  cpSync(archivers.directory, copy, { recursive: true })
  for (const path of filesIn(copy).map((name) => join(copy, name))) {
    writeFileSync(path, readFileSync(path).fill('damage', 40, 50))
  }
  const stdout = /encrypted block 0: corrupt.*\.events: corrupt/s
  matches(t, await run('backup', 'verify', `--from=${copy}`, flag), { code: 1, stdout })
})

t.test('etcd reads a saved snapshot, and a decrypted one of the archive', { skip: missing('etcdutl') }, async (t) => {
  const [full, copy] = [join(archivers.directory, filesIn(archivers.directory)[0]!), join(directory, 'full.db')]
  matches(t, await run('snapshot', 'status', full), { code: 1, stderr: /quorate decrypt/ })
  await run('decrypt', flag, full, copy)
  for (const path of [snapshot, copy]) {
    const args = ['snapshot', 'restore', path, '--data-dir', join(workbench.directory(), 'data')]
    matches(t, await workbench.spawn(mustFindTool('etcdutl'), args).exited, { code: 0 })
  }
})

for (const command of [['backup', 'restore', from], ['snapshot', 'restore', snapshot], undefined]) {
  t.test(`${command?.slice(0, 2).join(' ') ?? '--quorate-restore-from'} makes an encrypted member`, async (t) => {
    await member.kill()
    member.wipe()
    const { name, dataDir, peerUrl } = member
    if (command !== undefined) {
      const cluster = [
        `--name=${name}`,
        `--initial-cluster=${name}=${peerUrl}`,
        `--initial-advertise-peer-urls=${peerUrl}`,
      ]
      matches(t, await run(...command, flag, `--data-dir=${dataDir}`, ...cluster), { code: 0 })
      t.same(plainFiles(dataDir), [])
    }
    await member.start({ extra: command === undefined ? [`--quorate-restore-from=${archivers.directory}`] : [] })
    t.same(await secrets.lostOn(member), [])
    await member.kill()
    t.same(plainFiles(dataDir), [])
  })
}
