// Runs the steps of docs/operating/migration.md with real etcd 3.5 and its tools: migrates a whole cluster to quorate
// and back, and a single member.
import { cpSync, existsSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { Cluster, type ClusterMember } from '../../support/cluster.ts'
import { etcdctl } from '../../support/etcdctl.ts'
import { missingReference } from '../../support/reference-etcd.ts'
import { mustFindTool } from '../../support/repository.ts'
import type { ServerKind } from '../../support/server.ts'
import { Workbench } from '../../support/workbench.ts'
import { factsOf } from './facts.ts'

/** Creates members with the addresses of `old`, and their data if it is in `directory`. */
const membersOn = async (workbench: Workbench, kind: ServerKind, directory: string, old: Cluster): Promise<Cluster> => {
  const addresses = old.members.map(({ address }) => address)
  const spawn = old.options.spawn
  return workbench.own(
    await Cluster.make({ kind, version: '3.5', size: addresses.length, directory, addresses, spawn }),
  )
}

const startAll = async ({ members }: Cluster, initialCluster?: string): Promise<void> => {
  for (const member of members) member.launch(initialCluster === undefined ? {} : { initialCluster })
  await Promise.all(members.map((member) => member.ready()))
}

const stopAll = ({ members }: Cluster): Promise<unknown> => Promise.all(members.map((member) => member.terminate()))

const run = async (t: Test, endpoint: string, ...args: string[]): Promise<void> => {
  const { code, stderr } = await etcdctl(endpoint, args, { version: '3.5' })
  t.equal(code, 0, `etcdctl ${args.join(' ')} ${code === 0 ? '' : stderr}`)
}

const writeSome = async (t: Test, { endpoint }: ClusterMember, prefix: string): Promise<void> => {
  for (let i = 0; i < 5; i++) await run(t, endpoint, 'put', `${prefix}/${i}`, 'value')
  await run(t, endpoint, 'del', `${prefix}/3`)
  await run(t, endpoint, 'lease', 'grant', '5000')
}

/** Runs `etcdutl snapshot restore` for each member. */
const restoreAll = async (t: Test, workbench: Workbench, cluster: Cluster, snapshot: string): Promise<void> => {
  for (const { name, peerUrl, dataDir } of cluster.members) {
    const child = workbench.spawn(mustFindTool('etcdutl', '3.5'), [
      ...['snapshot', 'restore', snapshot, '--data-dir', dataDir, '--name', name],
      ...['--initial-cluster', cluster.initialCluster(), '--initial-advertise-peer-urls', peerUrl],
    ])
    t.equal((await child.exited).code, 0, `restored for ${name}`)
  }
}

t.test('migrates an etcd cluster to quorate and back', { skip: missingReference('3.5') }, async (t) => {
  const workbench = new Workbench(t)
  const etcd = await workbench.startCluster({ kind: 'reference', version: '3.5', size: 3 })
  await writeSome(t, etcd.members[0]!, 'etcd')
  await etcd.hashes()
  const before = await factsOf(etcd.members[0]!.client)
  await stopAll(etcd)

  const ours = await membersOn(workbench, 'quorate', etcd.options.directory, etcd)
  await startAll(ours)
  await ours.hashes()
  for (const { client } of ours.members) t.same(await factsOf(client), before)
  await writeSome(t, ours.members[2]!, 'quorate')
  await ours.hashes()
  const after = await factsOf(ours.members[0]!.client)
  for (const { clientUrl } of ours.members) {
    t.match(await (await fetch(`${clientUrl}/metrics`)).text(), /^quorate_cluster_version_held 1$/m)
  }

  const directory = workbench.directory()
  const snapshot = join(directory, 'snapshot.db')
  await run(t, ours.members[1]!.endpoint, 'snapshot', 'save', snapshot)
  await stopAll(ours)
  const back = await membersOn(workbench, 'reference', directory, etcd)
  await restoreAll(t, workbench, back, snapshot)
  await startAll(back, back.initialCluster())
  await back.hashes()
  for (const { client } of back.members) t.same(await factsOf(client), after)
  await writeSome(t, back.members[0]!, 'etcd again')
})

t.test(
  'plaintext passwords in the log of etcd 3.4 are valid on every member',
  { skip: missingReference('3.4') },
  async (t) => {
    const workbench = new Workbench(t)
    const flags = ['--bcrypt-cost=4']
    const etcd = await workbench.startCluster({ kind: 'reference', version: '3.4', size: 3, flags })
    const { client } = etcd.members[0]!
    await client.call('Auth/UserAdd', { name: 'root', password: 'first' })
    await client.call('Auth/UserGrantRole', { user: 'root', role: 'root' })
    await client.call('Auth/AuthEnable')
    const { token } = await client.call<{ token: string }>('Auth/Authenticate', { name: 'root', password: 'first' })
    const root = { metadata: { token } }
    await client.call('Auth/UserAdd', { name: 'ann', password: 'secret' }, root)
    await client.call('Auth/UserChangePassword', { name: 'root', password: 'second' }, root)
    await Promise.all(etcd.members.map((member) => member.kill()))

    const ours = await membersOn(workbench, 'quorate', etcd.options.directory, etcd)
    await startAll(ours)
    for (const member of ours.members) {
      for (const [name, password] of [
        ['ann', 'secret'],
        ['root', 'second'],
      ]) {
        t.ok((await member.client.attempt('Auth/Authenticate', { name, password })).ok, `${name} at ${member.name}`)
      }
      t.notOk((await member.client.attempt('Auth/Authenticate', { name: 'root', password: 'first' })).ok, 'the old one')
    }
  },
)

t.test(
  'migrates one member to quorate, and etcd continues from the old state',
  { skip: missingReference('3.5') },
  async (t) => {
    const workbench = new Workbench(t)
    const etcd = await workbench.startCluster({ kind: 'reference', version: '3.5', size: 1 })
    const [old] = etcd.members as [ClusterMember]
    await writeSome(t, old, 'etcd')
    const before = await factsOf(old.client)
    await old.terminate()

    const ours = await membersOn(workbench, 'quorate', etcd.options.directory, etcd)
    const [member] = ours.members as [ClusterMember]
    await member.start()
    t.same(await factsOf(member.client), before)
    await writeSome(t, member, 'only here')
    await member.terminate()

    const kept = join(member.dataDir, 'member/etcd')
    t.ok(existsSync(join(kept, 'member/snap/db')))
    const directory = workbench.directory()
    cpSync(kept, join(directory, 'm1'), { recursive: true })
    const back = await membersOn(workbench, 'reference', directory, etcd)
    await startAll(back)
    t.same(await factsOf(back.members[0]!.client), before, 'as if nothing had been')
    await stopAll(back)

    // An old database at its old path changes nothing.
    const here = await ours.members[0]!.start().then(() => factsOf(member.client))
    await member.terminate()
    cpSync(join(kept, 'member/snap/db'), join(member.dataDir, 'member/snap/db'))
    await member.start()
    t.same(await factsOf(member.client), here)
  },
)

t.test('one of three directories becomes a cluster of its own', { skip: missingReference('3.5') }, async (t) => {
  const workbench = new Workbench(t)
  const etcd = await workbench.startCluster({ kind: 'reference', version: '3.5', size: 3 })
  await writeSome(t, etcd.members[0]!, 'etcd')
  await etcd.hashes()
  const { members: _, ...before } = await factsOf(etcd.members[2]!.client)
  await Promise.all(etcd.members.map((member) => member.kill()))

  const ours = await membersOn(workbench, 'quorate', etcd.options.directory, etcd)
  const last = ours.members[2]!
  await last.start({ extra: ['--force-new-cluster', '--quorate-bump-revision=0'] })
  const { members, ...found } = await factsOf(last.client)
  t.same(found, before)
  t.equal(members.length, 1)
  await last.terminate()
  await last.start({ extra: [] })
  await writeSome(t, last, 'alone')
})
