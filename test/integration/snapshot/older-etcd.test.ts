// Imports data directories that etcd 3.5.16 has left with records and entries which later releases no longer write.
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { matches } from '#support/match.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import type { RangeResponse } from '../../support/messages.ts'
import { freePort } from '../../support/ports.ts'
import { QUICK_START, missingReference } from '../../support/reference-etcd.ts'
import type { ServerKind } from '../../support/server.ts'
import { Workbench } from '../../support/workbench.ts'

const version = '3.5.16'
const skip = missingReference(version)
const key = Buffer.from('k')

interface Members {
  members: { ID: string; isLearner: boolean }[]
}

/** Returns a function that starts either program on one data directory. */
function starter(t: Test, etcdFlags: readonly string[]) {
  const workbench = new Workbench(t)
  const dataDir = join(workbench.directory(), 'data')
  return async (kind: ServerKind) => {
    const flags = [...QUICK_START, ...(kind === 'reference' ? etcdFlags : [])]
    const server = await workbench.start(kind, { version, dataDir, flags })
    return { server, client: workbench.own(new GrpcClient(server.endpoint)) }
  }
}

/** Adds a learner that never starts, and changes its URL. Returns its ID. */
async function addUpdatedLearner(client: GrpcClient): Promise<string> {
  const urls = async () => ({ peerURLs: [`http://127.0.0.1:${await freePort()}`] })
  const added = await client.call<{ member: { ID: string } }>('Cluster/MemberAdd', {
    ...(await urls()),
    isLearner: true,
  })
  await client.call('Cluster/MemberUpdate', { ...(await urls()), ID: added.member.ID })
  return added.member.ID
}

const learnersOf = async (client: GrpcClient): Promise<string[]> => {
  const { members } = await client.call<Members>('Cluster/MemberList')
  return members.flatMap(({ ID, isLearner }) => (isLearner ? ID : [])).sort()
}

for (const [place, snapshotCount] of [
  ['the .snap file', 3],
  ['the log', 10_000],
] as const) {
  t.test(`learners whose update is in ${place} stay learners, and etcd can return`, { skip }, async (t) => {
    // Without strict checks, etcd does not wait until it is connected to the "voter" before it adds another member.
    const start = starter(t, [`--snapshot-count=${snapshotCount}`, '--strict-reconfig-check=false'])
    const etcd = await start('reference')
    // etcd allows one learner, but no longer counts the first one.
    const learners = [await addUpdatedLearner(etcd.client), await addUpdatedLearner(etcd.client)].sort()
    t.same(await learnersOf(etcd.client), [], 'etcd lists them as voters')
    for (let i = 0; i < 10; i++) await etcd.client.call('KV/Put', { key })
    await etcd.server.terminate()

    const ours = await start('quorate')
    t.same(await learnersOf(ours.client), learners)
    t.equal(ours.server.log.match(/"level":"warn".*an updated learner stays a learner/g)?.length, 2)
    await ours.client.call('KV/Put', { key, value: Buffer.from('quorate') })
    await ours.server.terminate()

    const back = await start('reference')
    await back.client.call('KV/Put', { key: Buffer.from('other') })
    t.equal(String((await back.client.call<RangeResponse>('KV/Range', { key })).kvs[0]?.value), 'quorate')
  })
}

t.test('after a clean stop, a transaction that only older etcd permits is kept', { skip }, async (t) => {
  const start = starter(t, ['--bcrypt-cost=4'])
  const etcd = await start('reference')
  for (const name of ['root', 'app']) {
    await etcd.client.call('Auth/UserAdd', { name, password: name })
    await etcd.client.call('Auth/RoleAdd', { name })
    await etcd.client.call('Auth/UserGrantRole', { user: name, role: name })
  }
  await etcd.client.call('Auth/RoleGrantPermission', { name: 'app', perm: { permType: 'WRITE', key } })
  await etcd.client.call('Auth/AuthEnable')
  const as = async (client: GrpcClient, name: string) => ({
    metadata: { token: (await client.call<{ token: string }>('Auth/Authenticate', { name, password: name })).token },
  })
  const txn = { success: [{ request_put: { key, prev_kv: true } }] }
  await etcd.client.call('KV/Txn', txn, await as(etcd.client, 'app'))
  await etcd.server.terminate()

  const { client } = await start('quorate')
  t.equal((await client.call<RangeResponse>('KV/Range', { key }, await as(client, 'root'))).kvs.length, 1)
  const again = await client.attempt('KV/Txn', txn, await as(client, 'app'))
  matches(t, again, { ok: false, failure: { details: 'etcdserver: permission denied' } })
})

t.test('v2 keys and values that are not UTF-8 are left out', { skip }, async (t) => {
  const start = starter(t, ['--enable-v2'])
  const etcd = await start('reference')
  const put = async (path: string, body: string): Promise<number> => {
    const headers = { 'content-type': 'application/x-www-form-urlencoded' }
    const response = await fetch(`${etcd.server.url}/v2/keys/${path}`, { method: 'PUT', headers, body })
    await response.arrayBuffer()
    return response.status
  }
  const statuses = [
    await put('a', 'value=%FF'),
    await put('%FE', 'value=1&ttl=600'),
    await put('a?prevValue=%FF', 'value=2'),
  ]
  t.same(statuses, [201, 201, 200])
  await etcd.client.call('KV/Put', { key })
  await etcd.server.kill()

  const { client } = await start('quorate')
  const all = await client.call<RangeResponse>('KV/Range', { key: Buffer.of(0), range_end: Buffer.of(0) })
  matches(
    t,
    all.kvs.map((kv) => String(kv.key)),
    ['k'],
  )
})
