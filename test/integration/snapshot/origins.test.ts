// Origins on real processes, with restores by etcd's tools. test/sim/slips.test.ts searches the slips themselves.
//
// Needs: etcd 3.7, etcd 3.4
import { execFile } from 'node:child_process'
import { copyFileSync, cpSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { matches } from '#support/match.ts'
import { cleanEnvironment } from '../../support/child.ts'
import type { Cluster, ClusterMember } from '../../support/cluster.ts'
import { etcdctl } from '../../support/etcdctl.ts'
import { type Command, PROGRAM } from '../../support/program.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { mustFindTool } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const ETCDUTL: Command = [mustFindTool('etcdutl', '3.7')]
const ETCDCTL_34: Command = [mustFindTool('etcdctl', '3.4')]
const TOKEN = 'same'

const shared = new Workbench(t)
const [older, newer] = ['older', 'newer'].map((name) => join(shared.directory(), name)) as [string, string]
const source = await shared.start('reference', { version: '3.4' })
for (const file of [older, newer]) {
  await etcdctl(source.endpoint, ['put', 'k', file])
  await etcdctl(source.endpoint, ['snapshot', 'save', file])
}
await source.kill()

async function restore(
  [tool, ...first]: Command,
  file: string,
  cluster: Cluster,
  member: ClusterMember,
  ...more: string[]
) {
  member.wipe()
  const flags = [
    ...[`--name=${member.name}`, `--data-dir=${member.dataDir}`, `--initial-advertise-peer-urls=${member.peerUrl}`],
    ...[`--initial-cluster=${cluster.initialCluster()}`, `--initial-cluster-token=${TOKEN}`, ...more],
  ]
  // etcd's tools do not raise the revision.
  if (tool === PROGRAM[0]) flags.push('--bump-revision=0')
  await promisify(execFile)(tool, [...first, 'snapshot', 'restore', file, ...flags], { env: cleanEnvironment() })
}

const originAt = async ({ peerUrl }: ClusterMember): Promise<string | null> =>
  (await fetch(`${peerUrl}/members`, { headers: { connection: 'close' } })).headers.get('x-quorate-origin')

const valueAt = async (endpoints: string): Promise<string> =>
  (await etcdctl(endpoints, ['get', 'k', '--print-value-only', '--command-timeout=25s'])).stdout.trim()

/** Resolves with the log of a start that must fail. */
async function refusalOf(member: ClusterMember, ...flags: string[]): Promise<string> {
  member.launch({}, flags)
  await waitFor('the start to end', () => !member.running || member.isReady)
  if (member.isReady) throw new Error(`${member.name} serves:\n${member.log}`)
  await member.exited
  return member.log
}

t.test('three tools agree on an origin, and a member with another one stays apart until its remedy', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.makeCluster({ size: 3, token: TOKEN })
  const [a, b, c] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  const status = (at: ClusterMember) => quorateCommand(workbench, ['status', `--endpoints=${at.endpoint}`])
  c.useFlags({ initialCluster: cluster.initialCluster() })
  await restore(PROGRAM, newer, cluster, a)
  await restore(ETCDCTL_34, newer, cluster, b)
  await Promise.all([a.start(), b.start()])
  const origin = await originAt(a)
  matches(t, origin, /^revision-3-/)
  t.equal(await originAt(b), origin)

  matches(t, await refusalOf(c), /this member began empty, but member \w+ was restored at revision 3/)
  await restore(ETCDUTL, older, cluster, c)
  c.launch()
  await waitFor('the refusal', () => a.log.includes('but that one was restored at revision 2'))
  const stderr = /different origins: \w+ was restored at revision 3 .*, but \w+ was restored at revision 2 .*state=join/
  matches(t, await status(a), { code: 1, stderr })
  t.notOk(c.isReady)

  await c.kill()
  await restore(ETCDUTL, newer, cluster, c)
  await c.start()
  t.equal(await originAt(c), origin)
  await waitFor('a healthy cluster', async () => (await status(a)).code === 0)

  await t.test('status shows a restarted survivor as running, and gRPC clients pass it by', async (t) => {
    await Promise.all(cluster.members.map((member) => member.kill()))
    a.launch()
    await waitFor('HTTP', () =>
      fetch(`${a.clientUrl}/metrics`).then(
        ({ ok }) => ok,
        () => false,
      ),
    )
    const stderr = /lost its quorum \(missing: \w+, \w+\); see docs\/operating\/lost-majority.md/
    matches(t, await status(a), { code: 1, stdout: /it runs, but has no leader/, stderr })
    const other = await workbench.start('reference')
    for (let i = 0; i < 4; i++) t.equal((await etcdctl(`${a.endpoint},${other.endpoint}`, ['put', 'k', 'v'])).code, 0)
  })
})

t.test("a restore by etcd's tools is used only with its own log", async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.makeCluster({ size: 1, token: TOKEN })
  const member = cluster.members[0]!
  const directory = workbench.directory()
  const wal = (name: string): string => `--wal-dir=${join(directory, name)}`
  // etcd records no origin in its log.
  await member.start({ kind: 'reference', extra: [wal('etcd')] })
  await member.terminate()
  member.useFlags({ kind: 'quorate', extra: [] })

  await restore(ETCDCTL_34, newer, cluster, member, wal('3.4'))
  matches(t, await refusalOf(member, wal('etcd')), /snap\/db was restored at revision 3 .* began empty/)
  member.wipe()
  matches(t, await refusalOf(member, wal('3.4')), /the state of the snapshot there is missing/)

  await restore(PROGRAM, newer, cluster, member, wal('token'), '--initial-cluster-token=other')
  await restore(PROGRAM, older, cluster, member, wal('older'))
  const database = join(member.dataDir, 'member/snap/db')
  copyFileSync(database, join(directory, 'db'))
  await restore(ETCDUTL, newer, cluster, member, wal('right'))
  matches(t, await refusalOf(member, wal('etcd')), /snap\/db was restored at revision 3 .* began empty/)
  matches(t, await refusalOf(member, wal('token')), /different origins/)
  await member.start({ extra: [wal('right')] })
  const origin = await originAt(member)
  await member.terminate()

  matches(t, await refusalOf(member, wal('etcd')), /store was restored at revision 3 .* began empty/)
  for (const command of [['verify'], ['snapshot', 'save', join(directory, 'salvaged'), '--salvage']]) {
    const { code, stdout, stderr } = await quorateCommand(workbench, [
      ...command,
      `--data-dir=${member.dataDir}`,
      wal('older'),
    ])
    t.not(code, 0)
    matches(t, stdout + stderr, /different origins/)
  }
  copyFileSync(join(directory, 'db'), database)
  matches(t, await refusalOf(member), /snap\/db was restored at revision 2 .*store was restored at revision 3/)
  rmSync(database)
  // A member that has received a snapshot has its store in the other slot.
  renameSync(join(member.dataDir, 'member/store'), join(member.dataDir, 'member/store.next'))
  matches(
    t,
    await refusalOf(member, wal('older')),
    /store\.next \(member \w+ of cluster \w+\) was restored at revision 3/,
  )

  writeFileSync(join(directory, 'keys'), `k1: ${Buffer.alloc(32, 7).toString('base64')}\n`, { mode: 0o600 })
  await member.start({ extra: [wal('right'), `--quorate-encryption-keys=${join(directory, 'keys')}`] })
  t.equal(await valueAt(member.endpoint), newer)
  t.equal(await originAt(member), origin, 'the encrypted store keeps the origin')
  t.notOk(member.log.includes('/origin.'), 'its mark is no plain text to warn of')
})

t.test('a second restore refuses the log of the first, but etcd may leave a store behind', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.makeCluster({ size: 1, token: TOKEN })
  const member = cluster.members[0]!
  const wal = (): string => `--wal-dir=${workbench.directory()}/wal`
  const [first, second] = [wal(), wal()]
  await restore(PROGRAM, newer, cluster, member, first)
  await member.start({ kind: 'reference', extra: [first] })
  await member.terminate()
  await restore(PROGRAM, newer, cluster, member, second)
  member.useFlags({ kind: 'quorate' })
  matches(t, await refusalOf(member), /was never used, but .* holds the log of a cluster that has run/)
  await member.start({ extra: [second] })
  await member.terminate()

  const runEtcd = async (token: string): Promise<void> => {
    rmSync(join(member.dataDir, 'member/snap'), { recursive: true })
    await member.start({ kind: 'reference', token, extra: [wal()] })
    for (let i = 0; i < 10; i++)
      await member.client.call('KV/Put', { key: Buffer.from('k'), value: Buffer.from('etcd') })
    await member.terminate()
    member.useFlags({ kind: 'quorate' })
  }
  await runEtcd('another cluster')
  matches(t, await refusalOf(member), /different origins.*move only \S+member\/store away/)
  const [store, away] = [join(member.dataDir, 'member/store'), join(workbench.directory(), 'store')]
  renameSync(store, away)
  await member.start()
  t.equal(await valueAt(member.endpoint), 'etcd', 'the remedy keeps the writes of etcd')
  await member.terminate()
  rmSync(store, { recursive: true })
  renameSync(away, store)
  await runEtcd(TOKEN)
  await member.start()
  t.equal(await valueAt(member.endpoint), 'etcd')
})

t.test('a restore that was copied over a data directory is used once the store is moved away', async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.makeCluster({ size: 1, token: TOKEN })
  const member = cluster.members[0]!
  await member.start()
  // The second log has the same metadata as the first, so only its database differs from the store.
  for (const [tool, file] of [
    [ETCDUTL, older],
    [ETCDUTL, newer],
    [PROGRAM, older],
  ] as const) {
    await member.terminate()
    const [own, old] = [join(member.dataDir, 'member'), join(workbench.directory(), 'member')]
    renameSync(own, old)
    await restore(tool, file, cluster, member)
    cpSync(old, own, { recursive: true, force: false })
    const log = await refusalOf(member)
    const store = /If you have copied a restored member over this one.*? move only (\S+) away/.exec(log)?.[1]
    if (store === undefined) throw new Error(`no advice:\n${log}`)
    renameSync(store, join(workbench.directory(), 'store'))
    await member.start()
    t.equal(await valueAt(member.endpoint), file)
  }
})

t.test('etcd runs on a log with an origin, and repeats it in the next segment', async (t) => {
  const cluster = await new Workbench(t).makeCluster({ size: 1, token: TOKEN })
  const member = cluster.members[0]!
  await restore(PROGRAM, newer, cluster, member)
  await member.start({ kind: 'reference' })
  // Only the branch that is not taken has the value, so the database stays small.
  const failure = [{ request_put: { key: Buffer.from('k'), value: Buffer.alloc(1_400_000) } }]
  while (readdirSync(join(member.dataDir, 'member/wal')).filter((name) => name.endsWith('.wal')).length < 2)
    await member.client.call('KV/Txn', { failure })
  await member.terminate()
  await member.start({ kind: 'quorate' })
  matches(t, await originAt(member), /^revision-3-/)
  t.equal(await valueAt(member.endpoint), newer)
})
