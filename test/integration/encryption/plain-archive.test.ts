// An archiver begins no archive that its operator cannot have meant: a plain one of an encrypted cluster, or a second
// one below a missing mount.
import { existsSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { matches } from '#support/match.ts'
import { cleanEnvironment } from '../../support/child.ts'
import { PROGRAM } from '../../support/program.ts'
import { frequentCommand, quorateCommand } from '../../support/quorate-command.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { keysFlag, plainFiles } from './secrets.ts'

const workbench = new Workbench(t)
const member = (await workbench.startCluster({ size: 1 })).members[0]!
const keys = keysFlag(workbench.directory(), 'a')
const argsFor = (to: string): string[] => ['backup', 'run', `--endpoints=${member.endpoint}`, `--to=${to}`]
const SAVED = 'saved a full snapshot'
const REMEDY = /give --quorate-encryption-keys FILE, or --allow-unencrypted/

function start(to: string, flags: readonly string[] = [], env: Record<string, string> = {}) {
  const [path, ...first] = PROGRAM
  const child = workbench.spawn(path, [...first, ...argsFor(to), ...flags], { env: { ...cleanEnvironment(), ...env } })
  const logs = (text: string) => waitFor(text, () => child.stderr.includes(text), { detail: () => child.stderr })
  return { logs, stop: () => child.terminate() }
}

async function archiveOnce(...args: Parameters<typeof start>): Promise<void> {
  const archiver = start(...args)
  await archiver.logs(SAVED)
  await archiver.stop()
}

const status = () => frequentCommand(workbench, ['status', `--endpoints=${member.endpoint}`])

t.test('settings that mention keys, but give none, begin no archive', async (t) => {
  const to = workbench.directory()
  for (const [flags, env] of [
    [['--quorate-encryption-keys='], {}],
    [[], { ETCDCTL_QUORATE_ENCRYPTION_KEYS: '' }],
    [[], { ETCD_QUORATE_ENCRYPTION_KEYS: 'keys' }],
  ] as const)
    matches(t, await quorateCommand(workbench, [...argsFor(to), ...flags], env), { code: 1, stderr: REMEDY })
  t.same(readdirSync(to), [])
})

t.test('a service refuses a directory whose archive is gone, until it is back or given up', async (t) => {
  const [state, mount] = [workbench.directory(), workbench.directory()]
  const [to, env] = [join(mount, 'etcd'), { STATE_DIRECTORY: state }]
  await archiveOnce(to, [], env)
  renameSync(to, `${to}.unmounted`)
  const { code, stderr } = await quorateCommand(workbench, argsFor(to), env)
  t.same([code, existsSync(to)], [1, false])
  renameSync(`${to}.unmounted`, to)
  const resumed = start(to, [], env)
  await resumed.logs('backup: following')
  await resumed.stop()
  rmSync(to, { recursive: true })
  rmSync(/is gone: mount its disk, or remove (\S+) to begin a new one/.exec(stderr)![1]!)
  await archiveOnce(to, [], env)
})

t.test('the archive of a cluster that becomes encrypted continues, and fails status until a choice', async (t) => {
  const to = workbench.directory()
  const first = start(to)
  await first.logs(SAVED)
  await member.terminate()
  await member.start({ extra: [keys] })
  await first.logs('the archive continues in plain text')
  await waitFor('the report', async () => (await status()).stdout.includes('writes plain text'))
  t.not((await status()).code, 0)
  await first.stop()

  const second = start(to)
  await second.logs('the archive continues in plain text')
  await member.client.call('KV/Put', { key: Buffer.from('k') })
  const list = () => frequentCommand(workbench, ['backup', 'list', `--from=${to}`, '-w', 'json'])
  await waitFor('the put', async () => (await list()).stdout.includes('"lastRevision":2'))
  await second.stop()

  const chosen = start(to, [], { ETCDCTL_ALLOW_UNENCRYPTED: 'true' })
  await waitFor('a healthy status', async () => (await status()).code === 0)
  await chosen.stop()
})

t.test('a new archive of an encrypted cluster needs keys, or the choice', async (t) => {
  const [sealed, plain] = [workbench.directory(), workbench.directory()]
  matches(t, await quorateCommand(workbench, argsFor(sealed)), { code: 1, stderr: REMEDY })
  t.same(readdirSync(sealed), [])
  await archiveOnce(sealed, [keys])
  t.same(plainFiles(sealed), [])
  await archiveOnce(plain, ['--allow-unencrypted'])
  t.not(plainFiles(plain).length, 0)
})
