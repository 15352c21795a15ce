// An archiver with a password follows real etcd through `auth enable` and through a restore, and keeps
// up with changes of users.
// Needs: etcd 3.7
import { join } from 'node:path'
import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { rejects } from '#support/match.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { relayTo } from '../embed/relay.ts'
import { AUTH_FLAGS, Operator, enableUsers } from '../inspect/support.ts'
import { Archivers } from './archivers.ts'

t.test('saves a snapshot with authentication, and logs in again at a cluster with a shorter log', async (t) => {
  const workbench = new Workbench(t)
  const start = () => workbench.start('reference', { flags: AUTH_FLAGS })
  const [first, second] = await Promise.all([start(), start()])
  const operator = new Operator(workbench, first.endpoint)
  const client = await operator.connect()
  await client.auth.addUser('root', 'root')
  await client.auth.grantRole('root', 'root')
  // A token has the index of its login, which the second cluster must not reach.
  await Promise.all(Array.from({ length: 200 }, () => client.put('k', 'v')))
  await enableUsers(await new Operator(workbench, second.endpoint).connect(), {})
  const relay = workbench.own(await relayTo(first.url))
  const archivers = new Archivers(workbench, relay.endpoint, seededRandom(1), ['--user=root:root', '--full-every=24h'])
  const restoredAfter = async (snapshots: number): Promise<string> => {
    const isSaved = (): boolean => archivers.log.split('saved a full snapshot').length > snapshots
    await waitFor(`snapshot ${snapshots}`, isSaved, { detail: () => archivers.log })
    const span = [...archivers.log.matchAll(/full-\d+-\d+-(\w+)\.db/g)].at(-1)![1]!
    return operator.run(
      'backup',
      'restore',
      `--span=${span}`,
      '--from',
      archivers.directory,
      '--output',
      join(workbench.directory(), 'db'),
    )
  }
  archivers.start()
  t.match(await restoredAfter(1), /^Authentication is off/m)
  await client.auth.enable()
  t.match(await restoredAfter(2), /^Authentication is on/m)
  relay.lead(second.url)
  await first.kill()
  t.match(await restoredAfter(3), /^Restored revision 1,/)
})

for (const kind of ['reference', 'quorate'] as const) {
  t.test(`a restore brings back neither a deleted user nor an old password: ${kind}`, async (t) => {
    const workbench = new Workbench(t)
    const { endpoint } = await workbench.start(kind, { flags: AUTH_FLAGS })
    const { auth } = await new Operator(workbench, endpoint).connect()
    for (const name of ['root', 'leaver']) await auth.addUser(name, 'old')
    await auth.grantRole('root', 'root')
    const archivers = new Archivers(workbench, endpoint, seededRandom(1), ['--full-every=24h'])
    const saved = (count: number): Promise<unknown> =>
      waitFor(`snapshot ${count}`, () => archivers.log.split('saved a full snapshot').length > count, {
        detail: () => archivers.log,
      })
    archivers.start()
    await saved(1)
    await auth.removeUser('leaver')
    await saved(2)
    await auth.setPassword('root', 'new')
    await archivers.stop()

    const restored = await workbench.start('quorate', { flags: [`--quorate-restore-from=${archivers.directory}`] })
    const client = workbench.own(new GrpcClient(restored.endpoint))
    t.same((await client.call<{ users: string[] }>('Auth/UserList')).users, ['root'])
    await client.call('Auth/AuthEnable')
    await client.call('Auth/Authenticate', { name: 'root', password: 'new' })
    await rejects(t, client.call('Auth/Authenticate', { name: 'root', password: 'old' }), {
      message: /authentication failed/,
    })
  })
}
