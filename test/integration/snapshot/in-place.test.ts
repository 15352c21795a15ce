// One member repeatedly changes its program in place: etcd and quorate use the same data directory, and each continues
// with all data, votes and acknowledged entries of the other.
import t, { type Test } from 'tap'
import { matches } from '#support/match.ts'
import type { Cluster, ClusterMember, StartFlags } from '../../support/cluster.ts'
import { missing } from '../../support/repository.ts'
import { serverCommand } from '../../support/server.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { type Facts, factsOf } from './facts.ts'

const ETCD: StartFlags = { kind: 'reference', version: '3.7' }
const QUORATE: StartFlags = { kind: 'quorate' }
const needs = missing('etcd 3.7')

const writeSome = async ({ client }: ClusterMember, prefix: string): Promise<void> => {
  const { ID } = await client.call<{ ID: string }>('Lease/LeaseGrant', { TTL: 5000 })
  for (let i = 0; i < 20; i++) {
    const lease = i === 7 ? ID : '0'
    await client.call('KV/Put', { key: Buffer.from(`${prefix}/${i % 6}`), value: Buffer.from(`value ${i}`), lease })
  }
  await client.call('KV/DeleteRange', { key: Buffer.from(`${prefix}/3`) })
}

/** Term, without the entries of new terms that each start adds. */
const termOf = async ({ client }: ClusterMember): Promise<number> =>
  Number((await client.call<{ raftTerm: string }>('Maintenance/Status')).raftTerm)

/** Ends the member, starts it as given, and checks that nothing is lost. Returns the state. */
const change = async (
  t: Test,
  member: ClusterMember,
  flags: StartFlags,
  end: 'terminate' | 'kill' = 'terminate',
): Promise<Facts> => {
  const before = await factsOf(member.client)
  const term = await termOf(member)
  await member[end]()
  await member.start(flags)
  const after = await factsOf(member.client)
  t.same(after, before, `the same state in ${flags.kind}, after ${end}`)
  t.ok((await termOf(member)) > term, 'in a later term')
  return after
}

const run = async (workbench: Workbench, ...args: string[]): Promise<{ code: number | null; output: string }> => {
  const [path, firstArgs] = serverCommand('quorate')
  const child = workbench.spawn(path, [...firstArgs, ...args])
  const { code } = await child.exited
  return { code, output: child.stdout + child.stderr }
}

const single = async (workbench: Workbench, flags: readonly string[] = []): Promise<[Cluster, ClusterMember]> => {
  const cluster = await workbench.startCluster({ kind: 'reference', version: '3.7', size: 1, flags })
  return [cluster, cluster.members[0]!]
}

for (const snapshotCount of [10, 10_000]) {
  t.test(`migrates to quorate and back, with snapshots after ${snapshotCount} entries`, { skip: needs }, async (t) => {
    const workbench = new Workbench(t)
    const [, member] = await single(workbench, [`--snapshot-count=${snapshotCount}`])
    await writeSome(member, 'first')
    for (const round of [1, 2]) {
      await change(t, member, QUORATE)
      await writeSome(member, `quorate ${round}`)
      matches(t, (await change(t, member, QUORATE)).keys, { length: 5 * 2 * round }, 'and itself')
      await change(t, member, ETCD)
      await writeSome(member, `etcd ${round}`)
    }
    await change(t, member, QUORATE, 'kill')
    t.match(member.log, /its data is newer/)
    for (const name of ['more', 'and more']) await writeSome(member, name)
    await member.kill()
    matches(
      t,
      await run(workbench, 'verify', '--data-dir', member.dataDir),
      { code: 0 },
      'an old database does no harm',
    )
  })
}

t.test('a killed quorate member gets its database from a command', { skip: needs }, async (t) => {
  const workbench = new Workbench(t)
  const [, member] = await single(workbench, ['--snapshot-count=10'])
  await change(t, member, { ...QUORATE, extra: ['--quorate-etcd-database=0s'] })
  await writeSome(member, 'quorate')
  const before = await factsOf(member.client)
  const save = async (): Promise<string> =>
    (await run(workbench, 'snapshot', 'save', '--data-dir', member.dataDir)).output
  t.match(await save(), /in use by another process/, 'not while it runs')
  await member.kill()
  member.launch({ ...ETCD, extra: [] })
  await member.exited
  t.match(member.log, /failed to recover v3 backend from snapshot/, 'etcd wants the database')
  t.match(await save(), /^Wrote .*member\/snap\/db, \d+ bytes/)
  await member.start(ETCD)
  t.same(await factsOf(member.client), before)
  t.match(await save(), /snap\/db: file already locked/, 'not while etcd runs')
  await writeSome(member, 'etcd')
  await member.terminate()
  t.match(await save(), /the log starts after index/, "an old store does not replace etcd's newer database")
})

t.test('etcd 3.7 continues the log of 3.5, after quorate', { skip: needs || missing('etcd 3.5') }, async (t) => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ kind: 'reference', version: '3.5', size: 1 })
  const member = cluster.members[0]!
  await writeSome(member, '3.5')
  await change(t, member, QUORATE)
  await member.client.call('Maintenance/Downgrade', { action: 'CANCEL' })
  await change(t, member, ETCD)
  await writeSome(member, '3.7')
})

t.test(
  'etcd 3.6 returns after SIGKILL: while held, and after a downgrade',
  { skip: missing('etcd 3.6') },
  async (t) => {
    const cluster = await new Workbench(t).startCluster({ kind: 'reference', version: '3.6', size: 1 })
    const member = cluster.members[0]!
    const { client } = member
    const old: StartFlags = { kind: 'reference', version: '3.6' }
    const storage = async (): Promise<string> =>
      (await client.call<{ storageVersion: string }>('Maintenance/Status')).storageVersion
    const clusterVersion = async (): Promise<string> =>
      ((await (await fetch(`${member.clientUrl}/version`)).json()) as { etcdcluster: string }).etcdcluster
    await waitFor('the cluster version', async () => (await clusterVersion()) === '3.6.0')
    await change(t, member, QUORATE, 'kill')
    await writeSome(member, 'held')
    t.equal(await storage(), '3.6.0')
    await change(t, member, old, 'kill')
    await change(t, member, QUORATE)

    await client.call('Maintenance/Downgrade', { action: 'CANCEL' })
    // The stop writes a file of version 3.7.
    await change(t, member, QUORATE)
    t.equal(await storage(), '3.7.0')
    await client.call('Maintenance/Downgrade', { action: 'ENABLE', version: '3.6' })
    await waitFor('the lower version', async () => (await storage()) === '3.6.0', { intervalMs: 10 })
    await change(t, member, old, 'kill')
  },
)
