// Members of a release and of the current build reach the same state, whichever of them receives requests that the two
// check or refuse at different stages.
//
// Runs: long
import t from 'tap'
import { type ClusterMember, STEADY_LEADER } from '../../support/cluster.js'
import { waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'
import { buildRelease, cannotBuild } from './build-release.js'

/** The last release whose members authorize compactions and alarms again when they apply them. */
const COMMIT = 'aa2450f'
const CHECK_MS = 1000

const bytes = (text: string): Buffer => Buffer.from(text, 'latin1')
const put = (key: string) => ({ request_put: { key: bytes(key), value: bytes('v') } })

const attempt = async ({ client }: ClusterMember, method: string, request: object): Promise<string> => {
  const outcome = await client.attempt(method, request)
  return outcome.ok ? 'ok' : outcome.failure.message
}

t.test(`a log of ${COMMIT} and the current build`, { skip: cannotBuild(COMMIT) }, async (t) => {
  const workbench = new Workbench(t)
  const released = buildRelease(COMMIT, workbench.directory())
  const flags = [...STEADY_LEADER, '--bcrypt-cost=4', `--compact-hash-check-time=${CHECK_MS}ms`]
  const mainPaths = [undefined, released, released]
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 3, mainPaths, flags })
  const [today, old] = cluster.members as [ClusterMember, ClusterMember]
  const revision = async (): Promise<string> => {
    const { header } = await today.client.call<{ header: { revision: string } }>('KV/Range', { key: bytes('k') })
    return header.revision
  }
  const sameState = async (about: string): Promise<void> => {
    const contents = new Set<string>()
    for (const { client } of cluster.members) {
      const { kvs } = await client.call<{ kvs: object[] }>('KV/Range', { key: bytes('\0'), range_end: bytes('\0') })
      contents.add(JSON.stringify(kvs))
    }
    t.equal(contents.size, 1, about)
  }

  await today.client.call('KV/Put', { key: bytes('k'), value: bytes('1') })
  for (const member of [today, old]) {
    const future = { request_range: { key: bytes('k'), revision: '1000000' } }
    t.match(await attempt(member, 'KV/Txn', { success: [put('a'), future] }), /future revision/)
  }
  await sameState('a range that cannot be read')

  const wiped = { success: [{ request_delete_range: { key: bytes('b'), range_end: bytes('\0') } }, put('k')] }
  t.match(await attempt(today, 'KV/Txn', wiped), /duplicate key/)
  t.equal(await attempt(old, 'KV/Txn', wiped), 'ok')
  for (const member of [old, today]) {
    // The first compaction is the one that loses the put in etcd.
    t.equal(await attempt(member, 'KV/Compact', { revision: await revision(), physical: true }), 'ok')
    await member.client.call('KV/Put', { key: bytes('a'), value: bytes('2') })
  }
  for (const member of cluster.members.slice(0, 2)) {
    await cluster.lead(member)
    const before = member.log.length
    await waitFor('a comparison of the hashes', () =>
      member.log.slice(before).includes('finished compaction hash check'),
    )
  }
  t.same((await today.client.call<{ alarms: object[] }>('Maintenance/Alarm', { action: 'GET' })).alarms, [])
  for (const { log } of cluster.members) t.notMatch(log, /hash mismatch/)
  await sameState('a key deleted and put in one transaction')

  const { client } = today
  await client.call('Auth/RoleAdd', { name: 'root' })
  for (const name of ['root', 'ann']) {
    await client.call('Auth/UserAdd', { name, password: name })
    await client.call('Auth/UserGrantRole', { user: name, role: 'root' })
  }
  const compacted = await revision()
  await client.call('Auth/AuthEnable')
  const { token } = await client.call<{ token: string }>('Auth/Authenticate', { name: 'ann', password: 'ann' })
  const ann = { metadata: { token } }
  await client.call('KV/Compact', { revision: compacted }, ann)
  await client.call('Maintenance/Alarm', { action: 'ACTIVATE', memberID: '5', alarm: 'NOSPACE' }, ann)
  for (const member of cluster.members) {
    const old = { key: bytes('k'), revision: String(Number(compacted) - 1) }
    await member.client.call('KV/Range', { key: bytes('k') }, ann)
    const outcome = await member.client.attempt('KV/Range', old, ann)
    t.match(outcome.ok ? 'ok' : outcome.failure.message, /has been compacted/)
    const { alarms } = await member.client.call<{ alarms: object[] }>('Maintenance/Alarm', { action: 'GET' }, ann)
    t.equal(alarms.length, 1)
  }
  await client.call('Maintenance/Alarm', { action: 'DEACTIVATE', memberID: '5', alarm: 'NOSPACE' }, ann)

  const grant = (name: string, key: string, end: string) => {
    const perm = { permType: 'READWRITE', key: bytes(key), range_end: bytes(end) }
    return client.attempt('Auth/RoleGrantPermission', { name, perm }, ann)
  }
  await client.call('Auth/UserAdd', { name: 'bob', password: 'bob' }, ann)
  for (const name of ['some', 'many']) await client.call('Auth/RoleAdd', { name }, ann)
  await client.call('Auth/UserGrantRole', { user: 'bob', role: 'some' }, ann)
  t.ok((await grant('some', 'b', 'd')).ok && (await grant('some', 'f', 'h')).ok)
  const asBob = async () => {
    const login = await client.call<{ token: string }>('Auth/Authenticate', { name: 'bob', password: 'bob' })
    return { metadata: { token: login.token } }
  }
  const turned = { success: [{ request_delete_range: { key: bytes('g'), range_end: bytes('a') } }, put('b')] }
  const refused = await client.attempt('KV/Txn', turned, await asBob())
  t.match(refused.ok ? 'ok' : refused.failure.message, /permission denied/)
  t.ok((await client.attempt('KV/Txn', { success: [put('b')] }, await asBob())).ok)
  const revisions = new Set<string>()
  for (const member of cluster.members) {
    const { header } = await member.client.call<{ header: { revision: string } }>('KV/Range', { key: bytes('b') }, ann)
    revisions.add(header.revision)
  }
  t.equal(revisions.size, 1, 'a range that is turned around')

  for (let i = 10; i < 22; i++) t.ok((await grant('many', 'b', `b${i}`)).ok)
  const reordered = await grant('many', 'a', '')
  t.match(reordered.ok ? 'ok' : reordered.failure.message, /not capable/)
  const roles = new Set<string>()
  for (const member of cluster.members) {
    const { perm } = await member.client.call<{ perm: object[] }>('Auth/RoleGet', { role: 'many' }, ann)
    roles.add(JSON.stringify(perm))
  }
  t.equal(roles.size, 1, 'permissions with one first key')
})
