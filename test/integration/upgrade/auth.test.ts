// A cluster accepts its first user, and a downgrade, once the last member of a release without support for them is
// gone. It works normally until then.
//
// Runs: nightly, long
import { renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { type ClusterMember, STEADY_LEADER } from '../../support/cluster.js'
import { waitFor, waitForLog } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'
import { buildRelease, cannotBuild } from './build-release.js'
import { RELEASES } from './releases.js'

const addUser = async ({ client }: ClusterMember, name: string): Promise<string> => {
  const outcome = await client.attempt('Auth/UserAdd', { name, password: name })
  return outcome.ok ? 'ok' : outcome.failure.message
}

const enableDowngrade = async ({ client }: ClusterMember): Promise<string> => {
  const outcome = await client.attempt('Maintenance/Downgrade', { action: 'ENABLE', version: '3.6' })
  return outcome.ok ? 'ok' : outcome.failure.message
}

for (const { commit } of RELEASES.filter(({ hasAuth }) => !hasAuth)) {
  const skip = cannotBuild(commit)
  const released = skip === false ? buildRelease(commit, new Workbench(t).directory()) : ''

  t.test(`an upgrade from ${commit} with --quorate-root-password-file serves throughout`, { skip }, async (t) => {
    const workbench = new Workbench(t)
    const path = join(workbench.directory(), 'password')
    writeFileSync(path, 'secret')
    const cluster = await workbench.startCluster({
      kind: 'quorate',
      size: 3,
      mainPaths: [released, released, released],
    })
    const put = { key: Buffer.from('k'), value: Buffer.from('v') }
    for (const member of cluster.members) {
      await member.terminate()
      await member.start({ mainPath: undefined, extra: ['--bcrypt-cost=4', `--quorate-root-password-file=${path}`] })
      if (member !== cluster.members.at(-1)) await member.client.call('KV/Put', put)
    }
    const { client } = cluster.members.at(-1)!
    await t.rejects(client.call('KV/Put', put), /user name is empty/)
    await client.call('Auth/Authenticate', { name: 'root', password: 'secret' })
  })

  t.test(
    `a member of ${commit} that has missed the first user gets no entries until its upgrade`,
    { skip },
    async (t) => {
      const mainPaths = [undefined, undefined, released]
      const flags = [...STEADY_LEADER, '--bcrypt-cost=4']
      const cluster = await new Workbench(t).startCluster({ kind: 'quorate', size: 3, mainPaths, flags })
      const [today, , away] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
      await cluster.lead(today)
      await away.terminate()
      t.equal(await addUser(today, 'ann'), 'ok')
      away.launch({ mainPath: released })
      await waitForLog(away, 'server version incompatibility')
      const key = Buffer.from('k')
      await today.client.call('KV/Put', { key })
      t.notOk(away.isReady)
      await away.terminate()
      await away.start({ mainPath: undefined })
      t.same((await away.client.call<{ users: string[] }>('Auth/UserList')).users, ['ann'], 'it has skipped nothing')
    },
  )

  t.test(`changes of users and roles wait for members of ${commit}`, { skip }, async (t) => {
    const workbench = new Workbench(t)
    const mainPaths = [undefined, released, released]
    const flags = ['--bcrypt-cost=4']
    const cluster = await workbench.startCluster({ kind: 'quorate', size: 3, mainPaths, flags })
    const [today, ...old] = cluster.members as [ClusterMember, ...ClusterMember[]]
    const put = { key: Buffer.from('k'), value: Buffer.from('v') }
    await waitFor('the version of the cluster', async () => {
      const response = await fetch(`${today.clientUrl}/version`)
      return ((await response.json()) as { etcdcluster: string }).etcdcluster === '3.7.0'
    })
    t.equal(await addUser(today, 'ann'), 'FAILED_PRECONDITION: etcdserver: not capable')
    for (const { client } of cluster.members) await client.call('KV/Put', put)
    for (const member of old) {
      await member.terminate()
      const isLast = member === old.at(-1)
      const refusal = isLast
        ? 'UNAVAILABLE: etcdserver: unhealthy cluster'
        : 'FAILED_PRECONDITION: etcdserver: not capable'
      if (!isLast) t.equal(await addUser(today, 'ann'), refusal, 'one is left')
      t.equal(await enableDowngrade(today), refusal)
      await member.start({ mainPath: undefined })
    }
    t.equal(await addUser(today, 'ann'), 'ok')
    for (const [i, { client }] of cluster.members.entries()) {
      await client.call('KV/Put', put)
      t.equal(await addUser(cluster.members[i]!, `user${i}`), 'ok')
    }
    const away = old[0]!
    await away.terminate()
    t.equal(await addUser(today, 'bob'), 'ok', 'later users need only a quorum')

    // The release would skip authentication, and allow all clients everything. It cannot open the current store, but
    // would make its own from the log.
    const [store, kept] = [join(away.dataDir, 'member/store'), join(workbench.directory(), 'store')]
    renameSync(store, kept)
    away.launch({ mainPath: released })
    await waitForLog(away, 'server version incompatibility')
    for (let i = 0; i < 10; i++) await today.client.call('KV/Put', put)
    const read = { ...put, serializable: true }
    t.notOk((await away.client.attempt('KV/Range', read, { timeoutMs: 500 })).ok, 'no client is admitted')
    t.notOk(away.isReady)
    await away.kill()
    rmSync(store, { recursive: true })
    renameSync(kept, store)
    await away.start({ mainPath: undefined })

    // Last, because members then keep etcd's database, beside which the release does not start.
    t.equal(await enableDowngrade(today), 'ok')
  })
}
