// Logs of etcd 3.4 and 3.5, which contain v2 requests beside v3 ones (etcd 3.5's server/etcdserver/apply_v2.go).
import t from 'tap'
import type { MemberId } from '../../base/index.ts'
import { seededRandom } from '#support/base.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import { quickClock } from '#support/env.ts'
import { decodeLosslessText, encodeMemberJson, etcdserverpb, raftpb } from '../../proto/index.ts'
import { TestMachine, request } from '#support/core/apply.ts'
import { matches } from '#support/match.ts'

const ID = 0x00ab_cdef_0123_4567n as MemberId

const legacy = (method: string, path: string, val = ''): Uint8Array => {
  const made = new etcdserverpb.Request()
  made.id = 0x1234_5678_9abcn
  made.method = method
  made.path = path
  made.val = val
  return etcdserverpb.RequestCodec.encode(made)
}

const withMember = async (): Promise<TestMachine> => {
  const machine = await TestMachine.open(new MemoryBackend(), quickClock())
  const change = new raftpb.ConfChange()
  change.type = raftpb.ConfChangeType.ConfChangeAddNode
  change.nodeId = ID
  const member = { id: ID, peerUrls: ['http://p'], isLearner: false, name: '', clientUrls: [] }
  change.context = Buffer.from(encodeMemberJson(member))
  machine.applyChange(change)
  return machine
}

t.test('a member publishes itself with a PUT of its attributes', async (t) => {
  const machine = await withMember()
  const path = '/0/members/abcdef01234567/attributes'
  machine.applyBytes(legacy('PUT', path, '{"name":"infra1","clientURLs":["http://c:1","http://c:2"]}'))
  matches(t, machine.membership.get(ID), {
    name: 'infra1',
    clientUrls: ['http://c:1', 'http://c:2'],
    peerUrls: ['http://p'],
  })
  machine.applyBytes(legacy('PUT', path, '{"name":"infra2","clientURLs":null}'))
  matches(t, machine.membership.get(ID), { name: 'infra2', clientUrls: [] })
  machine.applyBytes(legacy('PUT', path, '{"name":"infra3"}'))
  matches(t, machine.membership.get(ID), { name: 'infra3', clientUrls: [] })
  machine.applyBytes(legacy('PUT', '/0/members/77/attributes', '{"name":"x"}'))
  t.equal(machine.membership.get(0x77n as MemberId), undefined, 'an unknown member is ignored')
  t.throws(() => machine.applyBytes(legacy('PUT', path, '{"name":5}')), /member attributes that are none/)
})

t.test('a PUT sets the cluster version', async (t) => {
  const machine = await withMember()
  machine.applyBytes(legacy('PUT', '/0/version', '3.5.0'))
  t.equal(machine.membership.clusterVersion, '3.5.0')
})

t.test('other v2 requests only advance the applied index', async (t) => {
  const machine = await withMember()
  machine.apply(request.put({ key: 'k', value: 'v' }))
  const before = [JSON.stringify(machine.membership.describe()), machine.store.revision, machine.machine.applied.index]
  const ignored = [
    legacy('SYNC', ''),
    legacy('QGET', '/0/version', '3.5.0'),
    legacy('DELETE', '/0/members/abcdef01234567/attributes'),
    legacy('POST', '/0/version', '9.9.0'),
    legacy('PUT', '/1/foo', 'bar'),
    legacy('PUT', '/0/version/more', '9.9.0'),
    legacy('PUT', '/1/0/members/abcdef01234567/attributes', '{"name":"no"}'),
    legacy('PUT', '/0/members/abcdef01234567/attributes/more', '{"name":"no"}'),
  ]
  for (const data of ignored) machine.applyBytes(data)
  const after = [JSON.stringify(machine.membership.describe()), machine.store.revision, machine.machine.applied.index]
  t.same(after, [before[0], before[1], (before[2] as number) + ignored.length])
  t.equal(machine.membership.clusterVersion, undefined)
  t.equal(machine.results.size, 1, 'nobody is told')
})

t.test('v2 keys and values may be any bytes', async (t) => {
  const machine = await withMember()
  const random = seededRandom()
  const text = (): string => decodeLosslessText(Uint8Array.from({ length: 8 }, () => random.below(256)))
  const before = machine.machine.applied.index
  for (let i = 0; i < 200; i++) {
    const method = random.pick(['PUT', 'POST', 'DELETE', 'QGET'])
    const fields = { id: 1n, method, path: `/1/${text()}`, val: text(), prevValue: text() }
    machine.applyBytes(etcdserverpb.RequestCodec.encode(Object.assign(new etcdserverpb.Request(), fields)))
  }
  t.same([machine.machine.applied.index, machine.store.revision], [before + 200, 1])
})

t.test('does not take a v3 request that begins with its id for a v2 one', async (t) => {
  const machine = await withMember()
  const put = request.put({ key: 'PUT', value: '/0/version' })
  put.id = 5n
  machine.applyBytes(etcdserverpb.InternalRaftRequestCodec.encode(put))
  t.equal(machine.store.revision, 2)
})
