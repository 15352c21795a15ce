// Imports a data directory of etcd with authentication on: passwords and permissions stay the same.
import { join } from 'node:path'
import t from 'tap'
import { GrpcClient, type Outcome } from '../../support/grpc-client.ts'
import { missing } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'

const messageOf = (outcome: Outcome<unknown>): string => (outcome.ok ? 'ok' : outcome.failure.message)

t.test('imported users and roles are enforced from the first request on', { skip: missing('etcd') }, async (t) => {
  const workbench = new Workbench(t)
  const dataDir = join(workbench.directory(), 'data')
  const flags = ['--bcrypt-cost=4']
  const etcd = await workbench.start('reference', { dataDir, flags })
  const before = workbench.own(new GrpcClient(etcd.endpoint))
  for (const name of ['root', 'ann']) await before.call('Auth/UserAdd', { name, password: name })
  await before.call('Auth/UserGrantRole', { user: 'root', role: 'root' })
  await before.call('Auth/RoleAdd', { name: 'r' })
  await before.call('Auth/RoleGrantPermission', { name: 'r', perm: { permType: 'READ', key: Buffer.from('a') } })
  await before.call('Auth/UserGrantRole', { user: 'ann', role: 'r' })
  await before.call('KV/Put', { key: Buffer.from('a'), value: Buffer.from('v') })
  await before.call('Auth/AuthEnable')
  await etcd.kill()

  const client = workbench.own(new GrpcClient((await workbench.start('quorate', { dataDir, flags })).endpoint))
  const key = Buffer.from('a')
  t.equal(messageOf(await client.attempt('KV/Range', { key })), 'INVALID_ARGUMENT: etcdserver: user name is empty')
  const { token } = await client.call<{ token: string }>('Auth/Authenticate', { name: 'ann', password: 'ann' })
  const ann = { metadata: { token } }
  t.equal(messageOf(await client.attempt('KV/Range', { key }, ann)), 'ok')
  t.equal(messageOf(await client.attempt('KV/Put', { key }, ann)), 'PERMISSION_DENIED: etcdserver: permission denied')
})
