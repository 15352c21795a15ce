// An unset variable in `user add root:$PASSWORD` neither opens the cluster nor locks its operator out.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { containing, matches, rejects } from '#support/match.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import { frequentCommand } from '../../support/quorate-command.ts'
import { missing } from '../../support/repository.ts'
import { waitForLog } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const workbench = new Workbench(t)
const flags = ['--bcrypt-cost=4']
const EMPTY = /root cannot log in with an empty password; set another with "etcdctl user passwd root"/
const FAILED = { message: /authentication failed, invalid user ID or password/ }
const passwordFile = join(workbench.directory(), 'password')
writeFileSync(passwordFile, 'from-the-file\n')

async function start(kind: 'quorate' | 'reference' = 'quorate') {
  const server = await workbench.start(kind, { flags })
  const run = (...args: string[]) => frequentCommand(workbench, [`--endpoints=${server.endpoint}`, ...args])
  return { server, run, client: workbench.own(new GrpcClient(server.endpoint)) }
}

t.test('an empty password can be stored, but not used, and not kept for root', async (t) => {
  const { run, client } = await start()
  for (const name of ['root', 'ann'])
    matches(t, await run('user', 'add', `${name}:`), { code: 0, stderr: containing(`password of ${name} is empty`) })
  matches(t, await run('auth', 'enable'), { code: 1, stderr: EMPTY })
  await client.call('Auth/UserChangePassword', { name: 'root', password: 'secret' })
  matches(t, await run('auth', 'enable'), { code: 0 })
  for (const password of ['', '\0', `${'\0'.repeat(72)}x`])
    await rejects(t, client.call('Auth/Authenticate', { name: 'ann', password }), FAILED)

  const logIn = () => client.call<{ token: string }>('Auth/Authenticate', { name: 'root', password: 'secret' })
  const { token } = await logIn()
  const empty = { name: 'root', password: '' }
  await rejects(t, client.call('Auth/UserChangePassword', empty), { message: /user name is empty/ })
  await rejects(t, client.call('Auth/UserChangePassword', empty, { metadata: { token } }), { message: EMPTY })
  await t.resolves(logIn(), 'the password stays')
})

t.test('a root without a password, for certificates, stays possible', async (t) => {
  const { run } = await start()
  await run('user', 'add', 'root', '--no-password')
  matches(t, await run('auth', 'enable'), { code: 0 })
})

for (const [kind, wasEnabled] of [
  ['quorate', false],
  ['reference', true],
] as const) {
  const skip = kind === 'reference' && missing('etcd')
  t.test(`the password file replaces an empty password (authentication was on: ${wasEnabled})`, { skip }, async (t) => {
    const { server, client } = await start(kind)
    await client.call('Auth/UserAdd', { name: 'root', password: '' })
    await client.call('Auth/UserGrantRole', { user: 'root', role: 'root' })
    if (wasEnabled) await client.call('Auth/AuthEnable')
    await server.terminate()
    const next = await workbench.start('quorate', {
      dataDir: server.options.dataDir,
      flags: [...flags, `--quorate-root-password-file=${passwordFile}`],
    })
    await waitForLog(next, 'changed a password of a user')
    const again = workbench.own(new GrpcClient(next.endpoint))
    await rejects(t, again.call('Auth/Authenticate', { name: 'root', password: '' }), FAILED)
    await t.resolves(again.call('Auth/Authenticate', { name: 'root', password: 'from-the-file' }))
  })
}
