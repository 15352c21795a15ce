// Writes and logins that wait at a follower, which has not yet applied a grant that the leader has acknowledged.
// It tests src/member/member.ts.
//
// Runs: quick, computing
import t from 'tap'
import { Code } from '#src/env/index.ts'
import { clusterVersionRequest } from '#src/member/requests.ts'
import { authpb, errors, type etcdserverpb } from '#src/proto/index.ts'
import { account, op, request } from '#support/core/apply.ts'
import { Told, proposeAsMember } from '#support/member.ts'
import { SimCluster } from './cluster.ts'

const LAG_MS = 600
const FULL = { code: Code.resourceExhausted, message: 'no room for new keys' }

/** Ann has just been granted the prefix `a`, which the follower does not know yet. A guard refuses the key `a2`. */
async function granted(...before: etcdserverpb.InternalRaftRequest[]) {
  function* check({ put, txn }: etcdserverpb.InternalRaftRequest) {
    yield
    return Buffer.from((put ?? txn?.success[0]?.requestPut)?.key ?? []).toString() === 'a2' ? FULL : undefined
  }
  const cluster = new SimCluster({ parts: { guards: { key_index: { check } } } })
  await cluster.boot('m1', 'm2', 'm3')
  await cluster.clock.advance(1000)
  const leader = cluster.leader!
  const follower = cluster.followers[0]!
  const apply = (one: etcdserverpb.InternalRaftRequest) => cluster.drive(proposeAsMember(leader.member, one))
  for (const name of ['root', 'ann'])
    for (const one of [account.addUser(name), account.addRole(name), account.grantRole(name, name)]) await apply(one)
  for (const one of [request.put({ key: 'a1' }), account.enable(), ...before]) await apply(one)
  await cluster.clock.advance(200)
  cluster.delayMs = ({ to }) => (to === follower.member.id ? LAG_MS : 0)
  await apply(account.grant('ann', authpb.PermissionType.READWRITE, 'a', 'b'))

  /** A simple token has the revision of the member that checks it, and a signed one that of its login. */
  const write = async (one: etcdserverpb.InternalRaftRequest, token: 'simple' | 'signed'): Promise<string> => {
    const authRevision = (token === 'simple' ? follower : leader).state.authStore.revision
    const told = new Told()
    follower.member.propose(one, { kind: 'user', name: 'ann', authRevision }, told)
    await cluster.clock.until(() => told.last !== undefined, 60_000)
    await cluster.clock.advance(2 * LAG_MS)
    return told.answers.join()
  }
  return { cluster, follower, write }
}

t.test('a write beyond a limit gets the error of the limit, or one that clients repeat', async (t) => {
  const put = () => request.put({ key: 'a2' })
  t.equal(await (await granted()).write(put(), 'signed'), FULL.message)
  const { write } = await granted()
  t.equal(await write(put(), 'simple'), errors.authRevisionOld.message)
  t.equal(await write(put(), 'simple'), FULL.message)
})

t.test('a transaction with a range is not denied in a cluster of etcd 3.6', async (t) => {
  const { write } = await granted(clusterVersionRequest('3.6.0'))
  const txn = (key: string) => request.txn({ success: [op.range({ key }), op.put({ key: 'a1' })] })
  t.equal(await write(txn('a1'), 'simple'), errors.authRevisionOld.message)
  t.equal(await write(txn('a1'), 'simple'), 'ok')
  t.equal(await write(txn('z'), 'simple'), errors.permissionDenied.message)
})

t.test('a write that the grant does not cover is denied, and learns nothing of the limit', async (t) => {
  const { write } = await granted()
  const txn = request.txn({ success: [op.put({ key: 'a2' }), op.put({ key: 'z' })] })
  t.equal(await write(txn, 'signed'), errors.permissionDenied.message)
})

t.test('a member without a quorum cannot know, and denies nothing', async (t) => {
  const { cluster, follower, write } = await granted()
  cluster.cut(follower, ...[...cluster.nodes.values()].filter((node) => node !== follower))
  t.match(await write(request.put({ key: 'a2' }), 'simple'), /^etcdserver: (leader changed|request timed out)$/)
})

t.test('a write whose client has left does not wait for the barrier', async (t) => {
  const { cluster, follower } = await granted(clusterVersionRequest('3.6.0'))
  const { revision } = follower.state.authStore
  const writes = [
    [request.put({ key: 'a2' }), revision],
    [request.txn({ success: [op.put({ key: 'a1' })] }), revision + 1],
  ] as const
  const waiters = writes.map(([one, authRevision]) => {
    const told = new Told()
    follower.member.propose(one, { kind: 'user', name: 'ann', authRevision }, told)
    return Object.assign(told, { canceled: true })
  })
  await cluster.clock.advance(LAG_MS / 2)
  for (const { answers } of waiters) t.same(answers, [errors.contextCanceled.message])
})

t.test('a login whose client has left does not wait for the barrier', async (t) => {
  const { cluster, follower } = await granted()
  const client = new AbortController()
  let outcome: unknown
  void follower.member.auth.authenticate('ann', 'password', client.signal).then((found) => (outcome = found))
  await cluster.clock.advance(LAG_MS / 3)
  t.equal(outcome, undefined)
  client.abort()
  await cluster.clock.advance(LAG_MS / 3)
  t.equal(outcome, errors.contextCanceled)
})
