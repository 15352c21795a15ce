// Watches, maps and leases continue when their token is no longer accepted.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { HandClock } from '#support/env.ts'
import { matches, rejects } from '#support/match.ts'
import { type ConnectOptions, type EtcdClient, connect } from '#src/index.ts'
import { missingReference } from '../../support/reference-etcd.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { connectOn } from './hand-client.ts'
import { relayTo } from './relay.ts'

const timeoutMs = 30_000
const SERVERS = [
  ['quorate', { kind: 'quorate' }, false],
  ['etcd 3.4', { kind: 'reference', version: '3.4' }, missingReference('3.4')],
  ['etcd 3.7', { kind: 'reference', version: '3.7' }, missingReference('3.7')],
] as const

/** Opens a watch, a map and a lease. The result checks that all three still work. */
const streamsOf = async (t: Test, client: EtcdClient, root: EtcdClient) => {
  const watch = client.watch('a')
  await watch.ready
  const map = await client.follow('a')
  const lease = await client.lease(600, { keepAlive: false })
  await lease.renew()
  return async (value: string): Promise<void> => {
    await root.put('a', value)
    matches(t, await watch.next(), { value: { value } }, value)
    await waitFor('the change in the map', () => map.get('a')?.value === value || map.signal.aborted, { timeoutMs })
    t.equal(map.signal.reason, undefined)
    await lease.renew()
  }
}

for (const [name, server, skip] of SERVERS) {
  t.test(name, { skip }, async (t) => {
    const workbench = new Workbench(t)
    const key = join(workbench.directory(), 'key')
    writeFileSync(key, 'a key of enough bytes for any of them')
    const flags = ['--bcrypt-cost=4', `--auth-token=jwt,sign-method=HS256,priv-key=${key}`]
    const { clientUrl } = (await workbench.startCluster({ ...server, size: 1, flags })).members[0]!
    const open = async (endpoints: string, user: ConnectOptions['user']): Promise<EtcdClient> =>
      workbench.own(await connect({ endpoints, user, timeoutMs }))
    const root = await open(clientUrl, { name: 'root', password: 'r' })
    for (const user of ['root', 'app']) {
      await root.auth.addUser(user, user[0])
      await root.auth.addRole(user)
      await root.auth.grantRole(user, user)
    }
    await root.auth.allow('app', 'readwrite', 'a')
    await root.auth.allowPrefix('app', 'readwrite', 'a')

    const relay = workbench.own(await relayTo(clientUrl))
    const passwords: (string | Error)[] = ['a']
    const password = async (): Promise<string> => {
      const next = passwords.length > 1 ? passwords.shift()! : passwords[0]!
      if (next instanceof Error) throw next
      return next
    }
    const client = await open(relay.endpoint, { name: 'app', password })
    const check = await streamsOf(t, client, root)

    await root.auth.enable()
    relay.cut()
    await check('authentication was enabled')

    await root.auth.addRole('new')
    relay.cut()
    await check('a new role')

    await root.auth.addRole('newer')
    await check('a new role, on the streams of before')

    passwords.splice(0, 1, new Error('sealed'), new Error('sealed'), 'changed')
    await root.auth.setPassword('app', 'changed')
    relay.cut()
    await check('a new password, from a function that fails twice')
    t.strictSame(passwords, ['changed'])

    await rejects(t, client.watch('forbidden').ready, { code: 'PERMISSION_DENIED' })
    const failing = {
      name: 'app',
      password: (): string => {
        throw new Error('sealed')
      },
    }
    const quick = new HandClock({ turns: 'process', isQuick: true })
    await rejects(t, connectOn(quick, { endpoints: clientUrl, user: failing }), {
      code: 'UNAVAILABLE',
      message: 'the password function failed: sealed',
    })
  })
}
