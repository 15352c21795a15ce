// Real members change only their own files: on unusual disks for the log, and after their directory was swapped.
import { spawnSync } from 'node:child_process'
import * as files from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import { matches } from '#support/match.ts'
import { directoriesIn } from '#support/server/import.ts'
import { changedOf, foreignInMember, plant } from '#support/storage/foreign-files.ts'
import { nodeFileSystem } from '#src/host/index.ts'
import { segmentName } from '#src/storage/format/segment-name.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import { Ledger } from '../../support/ledger.ts'
import { PROGRAM } from '../../support/program.ts'
import { frequentCommand } from '../../support/quorate-command.ts'
import { waitFor, waitForLog } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { stampOf } from '../encryption/secrets.ts'

const fs = nodeFileSystem()
const SEGMENT = segmentName(0, 0)
/** Root without its capabilities is an ordinary user, who can still read this checkout. */
const UNPRIVILEGED = ['setpriv', '--bounding-set=-all', '--inh-caps=-all'] as const
const skip =
  (process.getuid?.() !== 0 || spawnSync('unshare', ['--mount', ...UNPRIVILEGED, 'true']).status !== 0) &&
  'needs unshare --mount and setpriv, as root'

t.test(
  "self-healing with the log on a mount point, behind a link, and in another user's directory",
  { skip },
  async (t) => {
    const workbench = new Workbench(t)
    const cluster = await workbench.makeCluster({ kind: 'quorate', size: 3 })
    const places = cluster.members.map(() => join(workbench.directory(), 'wal'))
    const [mounted, linked, enclosed] = places as [string, string, string]
    const foreign = cluster.members.flatMap(({ dataDir }, i) =>
      foreignInMember({ ...directoriesIn(join(dataDir, 'member')), walDir: places[i]! }),
    )
    await plant(fs, foreign)
    for (const path of foreign) files.chmodSync(path, 0o644)
    files.symlinkSync(linked, `${linked}-link`)
    files.chmodSync(dirname(enclosed), 0o755)
    files.chownSync(dirname(enclosed), 4242, 4242)
    const mounting = ['unshare', '--mount', 'sh', '-c', 'mount --bind "$0" "$0" && exec "$@"', mounted] as const
    const flags = {
      initialCluster: cluster.initialCluster(),
      command: [...mounting, ...UNPRIVILEGED, ...PROGRAM] as const,
    }
    const walDirs = [mounted, `${linked}-link`, `${enclosed}/`]
    await Promise.all(
      cluster.members.map((member, i) => member.start({ ...flags, extra: [`--wal-dir=${walDirs[i]}`] })),
    )
    const ledger = new Ledger({ lanes: 1, valueBytes: 500 })
    await ledger.write(cluster.members[0]!, 20)
    for (const [i, member] of cluster.members.entries()) {
      await cluster.hashes()
      await member.terminate()
      files.writeFileSync(join(places[i]!, SEGMENT), Buffer.alloc(100, 1), { flag: 'r+' })
      await member.start()
      await waitForLog(member, 'rebuilt this member')
      t.same(await ledger.lostOn(member), [])
      for (const name of [SEGMENT, `wal.damaged/${SEGMENT}`]) t.ok(files.existsSync(join(places[i]!, name)), name)
    }
    t.equal(files.readlinkSync(`${linked}-link`), linked)
    t.same(await changedOf(fs, foreign), [])
    t.same([...new Set(foreign.map((path) => files.statSync(path).mode & 0o777))], [0o644])
  },
)

t.test('a member leaves alone what has taken the place of its directory', async (t) => {
  const workbench = new Workbench(t)
  const root = workbench.directory()
  const [dataDir, snapshot, key] = [join(root, 'data'), join(root, 'backup.db'), Buffer.from('k')]
  const memberDir = join(dataDir, 'member')
  const start = async (...flags: string[]) => {
    const server = await workbench.start('quorate', { dataDir, flags })
    return { server, client: workbench.own(new GrpcClient(server.endpoint)) }
  }
  let { server, client } = await start('--quorate-etcd-database=1h')
  await client.call('KV/Put', { key, value: Buffer.from('wanted') })
  await frequentCommand(workbench, ['snapshot', 'save', snapshot, `--endpoints=${server.endpoint}`])

  const swap = async (from: string, meanwhile: () => Promise<unknown>): Promise<void> => {
    await client.call('KV/Put', { key, value: Buffer.from('mistake') })
    await client.call('Maintenance/Hash')
    const stamp = stampOf(from)
    files.renameSync(memberDir, join(workbench.directory(), 'old'))
    files.renameSync(from, memberDir)
    await meanwhile()
    await server.terminate()
    t.same(stampOf(memberDir), stamp)
    ;({ server, client } = await start())
    matches(t, await client.call('KV/Range', { key }), { kvs: [{ value: Buffer.from('wanted') }] })
  }
  /** Restores into a new volume. */
  const restored = async (): Promise<string> => {
    const volume = workbench.directory()
    files.mkdirSync(join(volume, 'lost+found'))
    matches(t, await frequentCommand(workbench, ['snapshot', 'restore', snapshot, '--data-dir', volume]), { code: 0 })
    t.same(files.readdirSync(volume), ['lost+found', 'member'])
    return join(volume, 'member')
  }

  // This stop would write etcd's database.
  await waitFor("etcd's database", () => files.existsSync(join(memberDir, 'snap/db')))
  await swap(await restored(), async () => t.equal((await server.terminate()).signal, 'SIGTERM'))
  // This member keeps the database for the sake of member/etcd, which the new directory lacks.
  await swap(await restored(), () => waitForLog(server, 'was moved or replaced'))
  // Only the files change, as with `rsync --delete`.
  const [synced, isDirectory] = [await restored(), /^(?:snap|wal)$/]
  await client.call('Maintenance/Hash')
  for (const name of files.readdirSync(memberDir, { recursive: true, encoding: 'utf8' }))
    if (!isDirectory.test(name)) files.rmSync(join(memberDir, name), { recursive: true, force: true })
  files.cpSync(synced, memberDir, { recursive: true })
  await server.terminate()
  t.same(files.readFileSync(join(memberDir, 'snap/db')), files.readFileSync(join(synced, 'snap/db')))
  ;({ server, client } = await start())
  // A copy has a store too, whose files LevelDB would remove.
  await server.terminate()
  files.cpSync(memberDir, join(root, 'copy'), { recursive: true })
  ;({ server, client } = await start())
  await swap(join(root, 'copy'), () => client.attempt('Maintenance/Defragment'))
})

t.test('encryption does not take the log for an old one that a link leads to', async (t) => {
  const workbench = new Workbench(t)
  const root = workbench.directory()
  const [dataDir, walDir, keys] = [join(root, 'data'), join(root, 'wal'), join(root, 'keys')]
  files.symlinkSync(walDir, `${walDir}.damaged`)
  files.writeFileSync(keys, `k1: ${Buffer.alloc(32, 7).toString('base64')}\n`, { mode: 0o600 })
  const encrypted = [`--quorate-encryption-keys=${keys}`]
  for (const [i, more] of [[], encrypted, encrypted].entries()) {
    const server = await workbench.start('quorate', { dataDir, flags: [`--wal-dir=${walDir}`, ...more] })
    const put = await workbench.own(new GrpcClient(server.endpoint)).call('KV/Put', { key: Buffer.from('k') })
    matches(t, put, { header: { revision: String(i + 2) } })
    await server.kill()
  }
})
