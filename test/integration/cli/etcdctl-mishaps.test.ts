// Commands of etcdctl whose cluster changes under them.
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { matches } from '#support/match.js'
import { waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'
import { relayTo } from '../embed/relay.js'
import { Operator } from '../inspect/support.js'

const workbench = new Workbench(t)
const server = await workbench.start('quorate', { flags: ['--bcrypt-cost=4'] })
const operator = new Operator(workbench, server.endpoint)
const client = await operator.connect()

t.test('lock neither reports nor uses a lock that is already lost', async (t) => {
  for (const program of [[], ['--', process.execPath, '--version']]) {
    const relay = workbench.own(await relayTo(server.url))
    const claim = relay.holdAt('mutex/')
    const lock = new Operator(workbench, relay.endpoint).spawn(['lock', '--keepalive-time=0', 'mutex', ...program])
    const releaseClaim = await claim
    // The last read opens a connection of its own.
    const read = relay.holdAt('PRI * HTTP/2')
    releaseClaim()
    const releaseRead = await read
    t.equal((await client.deletePrefix('mutex/')).deleted, 1)
    releaseRead()
    t.same([(await lock.exited).code, lock.stdout], [1, ''])
    t.match(lock.stderr, /session expired: the key mutex\/\w+ is gone/)
  }
})

t.test('make-mirror stops when its source has another history', async (t) => {
  const { revision } = await client.put('from/k', 'v')
  for (const [name, flags, evidence, ...start] of [
    ['same', [], /its revision has gone back/],
    ['other', ['--initial-cluster-token=other'], /its id has changed/],
    ['resumed', ['--initial-cluster-token=other'], /its id has changed/, `--rev=${revision}`],
  ] as const) {
    const relay = workbench.own(await relayTo(server.url))
    const args = ['make-mirror', '--prefix=from/', `--dest-prefix=${name}/`, ...start, server.endpoint]
    const mirror = new Operator(workbench, relay.endpoint).spawn(args)
    const replacement = await workbench.start('quorate', { flags })
    await waitFor('the copy', async () => (await client.count(`${name}/`)) === 1)
    relay.lead(replacement.url)
    relay.cut()
    await waitFor('the end of the mirror', () => !mirror.running)
    t.equal((await mirror.exited).code, 1)
    matches(t, mirror.stderr, evidence)
    matches(t, mirror.stderr, /Delete the copied keys.*lost no change, resume with --rev=\d/)
  }
})

t.test('make-mirror waits for a late check of its source, and writes nothing before it', async (t) => {
  const { revision } = await client.put('slow/k', 'v')
  const relay = workbench.own(await relayTo(server.url))
  const watch = relay.holdAt('slow/')
  const flags = [
    '--prefix=slow/',
    '--dest-prefix=late/',
    `--rev=${revision}`,
    '--command-timeout=100ms',
    '--keepalive-time=0',
  ]
  const mirror = new Operator(workbench, relay.endpoint).spawn(['make-mirror', ...flags, server.endpoint])
  const releaseWatch = await watch
  const check = relay.holdAt('slow/')
  releaseWatch()
  const releaseCheck = await check
  await sleep(500)
  t.equal(await client.count('late/'), 0)
  releaseCheck()
  await waitFor('the copy', async () => (await client.count('late/')) === 1)
  t.notMatch(mirror.stderr, /reconnecting/)
})
