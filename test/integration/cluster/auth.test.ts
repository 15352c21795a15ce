// Authentication in a cluster: every member responds alike, through elections, restarts and snapshots.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { matches } from '#support/match.ts'
import { type ClusterMember, STEADY_LEADER } from '../../support/cluster.ts'
import { waitFor } from '../../support/wait.ts'
import { freePort } from '../../support/ports.ts'
import { Workbench } from '../../support/workbench.ts'

const MISSED_WRITES = 400
const WRITES_AT_ONCE = 20
const FLAGS = [
  ...STEADY_LEADER,
  '--bcrypt-cost=4',
  '--snapshot-count=100',
  '--experimental-snapshot-catchup-entries=20',
]

const login = async ({ client }: ClusterMember, name: string): Promise<{ metadata: { token: string } }> => {
  const { token } = await client.call<{ token: string }>('Auth/Authenticate', { name, password: name })
  return { metadata: { token } }
}

/** Returns a user's permissions and the auth state, as seen by one member. */
async function seenBy(member: ClusterMember): Promise<unknown> {
  const { client } = member
  const ann = await login(member, 'ann')
  const root = await login(member, 'root')
  const tried = async (method: string, request: object, options = {}): Promise<string> => {
    const outcome = await client.attempt(method, request, options)
    return outcome.ok ? 'ok' : outcome.failure.message
  }
  const { enabled, authRevision } = await client.call<{ enabled: boolean; authRevision: string }>('Auth/AuthStatus')
  return {
    enabled,
    authRevision,
    users: (await client.call<{ users: string[] }>('Auth/UserList', {}, root)).users,
    answers: [
      await tried('KV/Put', { key: Buffer.from('a1') }, ann),
      await tried('KV/Put', { key: Buffer.from('b') }, ann),
      await tried('KV/Range', { key: Buffer.from('a1') }, ann),
      await tried('KV/Range', { key: Buffer.from('b') }, ann),
      await tried('KV/Range', { key: Buffer.from('a1') }),
      await tried('KV/Put', { key: Buffer.from('a1') }),
    ],
  }
}

const denied = 'PERMISSION_DENIED: etcdserver: permission denied'
const nobody = 'INVALID_ARGUMENT: etcdserver: user name is empty'

t.test('all members agree after elections, restarts and snapshots', async (t) => {
  const cluster = await new Workbench(t).startCluster({ kind: 'quorate', size: 3, flags: FLAGS })
  const [first, second, third] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  await cluster.lead(first)
  for (const name of ['root', 'ann']) await second.client.call('Auth/UserAdd', { name, password: name })
  await second.client.call('Auth/UserGrantRole', { user: 'root', role: 'root' })
  await second.client.call('Auth/RoleAdd', { name: 'r' })
  const perm = { permType: 'READWRITE', key: Buffer.from('a'), range_end: Buffer.from('b') }
  await second.client.call('Auth/RoleGrantPermission', { name: 'r', perm })
  await second.client.call('Auth/UserGrantRole', { user: 'ann', role: 'r' })
  await second.client.call('Auth/AuthEnable')
  const expected = {
    enabled: true,
    authRevision: '7',
    users: ['ann', 'root'],
    answers: ['ok', denied, 'ok', denied, nobody, nobody],
  }
  for (const member of cluster.members) t.same(await seenBy(member), expected, member.name)

  const root = await login(first, 'root')
  for (const { client } of cluster.members) {
    t.equal((await client.attempt('Auth/UserList', {}, root)).ok, true, 'a token counts everywhere at once')
  }

  await third.kill()
  const value = Buffer.alloc(1000)
  const put = () => first.client.call('KV/Put', { key: Buffer.from('k'), value }, root)
  for (let i = 0; i < MISSED_WRITES; i += WRITES_AT_ONCE) await Promise.all(Array.from({ length: WRITES_AT_ONCE }, put))
  await first.client.call('Auth/UserAdd', { name: 'late', password: 'late' }, root)
  await third.start()
  await waitFor('the snapshot', () => third.log.includes('applied snapshot'))
  const later = { ...expected, authRevision: '8', users: ['ann', 'late', 'root'] }
  t.same(await seenBy(third), later, 'a snapshot includes users and roles')

  await first.terminate()
  t.same(await seenBy(second), later, 'another leader knows them')
  await Promise.all([second.kill(), third.kill()])
  await Promise.all(cluster.members.map((member) => member.start()))
  for (const member of cluster.members) t.same(await seenBy(member), later, `${member.name} after a restart`)
  const hashes = await Promise.all(
    cluster.members.map(async (member) => {
      const { hash } = await member.client.call<{ hash: number }>('Maintenance/HashKV', {}, await login(member, 'root'))
      return hash
    }),
  )
  t.equal(new Set(hashes).size, 1, 'equal hashes')
})

t.test('--quorate-root-password-file: a new cluster has the user root before it serves clients', async (t) => {
  const workbench = new Workbench(t)
  const path = join(workbench.directory(), 'password')
  writeFileSync(path, 'root\n')
  const flags = ['--bcrypt-cost=4', `--quorate-root-password-file=${path}`]
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 3, flags })
  for (const { name, client } of cluster.members)
    matches(t, await client.attempt('KV/Range', { key: Buffer.from('a') }), { failure: { message: nobody } }, name)
  const [first] = cluster.members as [ClusterMember]
  t.same((await first.client.call<{ users: string[] }>('Auth/UserList', {}, await login(first, 'root'))).users, [
    'root',
  ])

  await first.client.call('Auth/AuthDisable', {}, await login(first, 'root'))
  for (const member of cluster.members) await member.terminate()
  await Promise.all(cluster.members.map((member) => member.start()))
  t.equal((await first.client.attempt('KV/Range', { key: Buffer.from('a') })).ok, true, 'switched off, it stays off')
})

t.test(
  '--quorate-root-password-file: a member reports a file with another password until it is corrected',
  async (t) => {
    const workbench = new Workbench(t)
    const path = join(workbench.directory(), 'password')
    writeFileSync(path, 'root')
    const flags = ['--bcrypt-cost=4', `--quorate-root-password-file=${path}`]
    const [member] = (await workbench.startCluster({ kind: 'quorate', size: 1, flags })).members as [ClusterMember]
    await member.terminate()
    writeFileSync(path, 'generated anew')
    await member.start()
    const page = async (name: string): Promise<string> => (await fetch(member.clientUrl + name)).text()
    const mismatch = (value: number): Promise<boolean> => {
      const has = async () => (await page('/metrics')).includes(`\nquorate_root_password_mismatch ${value}\n`)
      return waitFor(`a mismatch of ${value}`, has, { intervalMs: 100 })
    }
    await mismatch(1)
    const logged = /"level":"error".*--quorate-root-password-file does not match the password of root/
    await waitFor('the error', () => logged.test(member.log))
    t.match(await page('/quorate/journal'), /does not match/)
    writeFileSync(path, 'root')
    await mismatch(0)
    t.notMatch(await page('/quorate/journal'), 'does not match')
  },
)

t.test('--quorate-root-password-file: a cluster with users keeps them', async (t) => {
  const workbench = new Workbench(t)
  const path = join(workbench.directory(), 'password')
  writeFileSync(path, 'secret')
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 1, flags: ['--bcrypt-cost=4'] })
  const [member] = cluster.members as [ClusterMember]
  await member.client.call('Auth/UserAdd', { name: 'ann', password: 'ann' })
  await member.terminate()
  await member.start({ extra: [`--quorate-root-password-file=${path}`] })
  matches(t, await member.client.call('Auth/AuthStatus'), { enabled: false })
  t.same((await member.client.call<{ users: string[] }>('Auth/UserList')).users, ['ann'])
})

t.test('--quorate-root-password-file: a restarted follower is ready once it serves, with root', async (t) => {
  const workbench = new Workbench(t)
  const path = join(workbench.directory(), 'password')
  writeFileSync(path, 'root')
  const cluster = await workbench.startCluster({
    kind: 'quorate',
    size: 3,
    flags: [...STEADY_LEADER, '--bcrypt-cost=4'],
  })
  const [leader, follower, away] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  await cluster.lead(leader)
  await follower.terminate()
  // The first user waits a moment for a silent member, while the follower already has a leader.
  away.pause()
  const metrics = `http://127.0.0.1:${await freePort()}`
  const statusOf = async (page: string): Promise<number> => (await fetch(metrics + page)).status
  follower.launch({ extra: [`--quorate-root-password-file=${path}`, `--listen-metrics-urls=${metrics}`] })
  await waitFor('the port of the probes', async () => (await statusOf('/livez').catch(() => 0)) === 200)
  const isReady = async (): Promise<boolean> => (await Promise.all(['/readyz', '/health'].map(statusOf))).includes(200)
  await waitFor('a probe to pass', isReady)
  await t.rejects(leader.client.call('KV/Put', { key: Buffer.from('k') }), /user name is empty/)
  away.resume()
  await follower.ready()
  t.equal(await statusOf('/readyz'), 200)
  matches(t, await follower.client.call('Auth/AuthStatus', {}, await login(follower, 'root')), { enabled: true })
})
