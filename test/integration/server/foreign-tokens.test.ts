// Tokens of a cluster that was restored from a snapshot: its clients keep sending them, and its log may never reach the
// index that they name.
import t from 'tap'
import { GrpcClient, methodNames } from '../../support/grpc-client.ts'
import { LONG_REQUEST_TIMEOUT } from '../../support/server.ts'
import { HANG_MS } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

/** Ends a call that waits, long before the server would. */
const TIMEOUT_MS = 30_000
const INVALID = 'etcdserver: invalid auth token'

t.test('no call waits for an index that the log does not reach', async (t) => {
  const workbench = new Workbench(t)
  const { endpoint } = await workbench.start('quorate', { flags: ['--bcrypt-cost=4', ...LONG_REQUEST_TIMEOUT] })
  const client = workbench.own(new GrpcClient(endpoint))
  await client.call('Auth/UserAdd', { name: 'root', password: 'r' })
  await client.call('Auth/UserGrantRole', { user: 'root', role: 'root' })
  await client.call('Auth/AuthEnable')
  const options = { metadata: { token: 'abcdefghijklmnop.100000' }, timeoutMs: TIMEOUT_MS }

  const login = await client.call<{ token: string }>('Auth/Authenticate', { name: 'root', password: 'r' }, options)
  const known = { metadata: { token: login.token } }
  t.equal((await client.attempt('KV/Put', { key: Buffer.from('k') }, known)).ok, true)

  const refused: string[] = []
  for (const method of methodNames) {
    // Streams answer their first request, and so do unary calls.
    const stream = client.stream(method, options)
    const key = Buffer.from('k')
    stream.send(method.endsWith('Watch/Watch') ? { create_request: { key } } : { key })
    const answer = await stream.next(HANG_MS).then(JSON.stringify, String)
    stream.cancel()
    if (answer?.includes('DEADLINE') === true) return void t.fail(`${method}: ${answer}`)
    if (answer?.includes(INVALID) === true) refused.push(method)
  }
  t.ok(refused.length > 30, refused.join())
  t.notOk(
    refused.some((method) => /Health|Authenticate/.test(method)),
    'who needs no token is not asked for one',
  )
})
