import t from 'tap'
import { matches, throws } from '#support/match.ts'
import { GrpcClient } from './grpc-client.ts'
import type { RangeResponse } from './messages.ts'
import { freePort } from './ports.ts'
import { missing } from './repository.ts'
import { Workbench } from './workbench.ts'
import { etcdctl, EtcdctlSession } from './etcdctl.ts'

t.test('free ports are below the ephemeral range, and each is returned once', async (t) => {
  const ports = await Promise.all(Array.from({ length: 400 }, () => freePort()))
  t.ok(ports.every((port) => port >= 12_000 && port < 32_000))
  t.equal(new Set(ports).size, ports.length)
})

t.test('starts, calls, kills and restarts a real server', { skip: missing('etcd', 'etcdctl') }, async (t) => {
  const workbench = new Workbench(t)
  const server = await workbench.start('reference')
  const client = workbench.own(new GrpcClient(server.endpoint))
  await client.call('KV/Put', { key: Buffer.from('k'), value: Buffer.from('v') })
  const before = await client.call<RangeResponse>('KV/Range', { key: Buffer.from('k') })
  t.equal(before.kvs[0]?.value.toString(), 'v')
  const refused = await client.attempt('KV/Put', { key: Buffer.alloc(0) })
  matches(t, refused, { ok: false, failure: { code: 3, details: 'etcdserver: key is not provided' } })
  t.equal((await etcdctl(server.endpoint, ['get', 'k', '--print-value-only'])).stdout, 'v\n')
  const session = workbench.own(new EtcdctlSession(server.endpoint, ['watch', '-i']))
  session.say('watch k --rev 1')
  await session.expect(/PUT\nk\nv\n/)
  t.ok(server.residentBytes() > 1e6)
  await server.kill()
  await server.restart()
  const after = await client.call<RangeResponse>('KV/Range', { key: Buffer.from('k') })
  t.equal(after.kvs[0]?.value.toString(), 'v')
  const { pid } = server
  await workbench.close()
  throws(t, () => process.kill(pid, 0), { code: 'ESRCH' }, 'the process is gone')
})
