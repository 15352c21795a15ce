// Commands of etcdctl whose cluster changes under them.
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import t from 'tap'
import { matches } from '#support/match.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { relayTo } from '../embed/relay.ts'
import { Operator, fill } from '../inspect/support.ts'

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

const ON_LINUX = { skip: process.platform !== 'linux' && 'it needs Linux' }

/** Runs `script` under a lock, in a shell that another one waits for. Resolves once the script has set its `trap`. */
async function holding(name: string, trap: string, endpoint = server.endpoint) {
  const script = `trap '${trap}' TERM; echo $$; for i in $(seq 600); do sleep 0.1; done`
  const child = new Operator(workbench, endpoint).spawn([
    'lock',
    name,
    '--',
    'sh',
    '-c',
    'sh -c "$0"; echo next',
    script,
  ])
  const [pid] = await waitFor('the program', () => /^\d+/.exec(child.stdout) ?? false)
  const isRunning = (): boolean => {
    try {
      return !readFileSync(`/proc/${pid}/stat`, 'latin1').includes(') Z ')
    } catch {
      return false
    }
  }
  return { child, isRunning, kv: (await client.getPrefix(`${name}/`))[0]! }
}

t.test('lock ends its program and what that has started when the lock is lost, and fails', ON_LINUX, async (t) => {
  const [deleted, revoked] = await Promise.all([holding('deleted', 'echo term; exit 0'), holding('revoked', '')])
  await client.delete(deleted.kv.key)
  await operator.run('lease', 'revoke', revoked.kv.key.split('/')[1]!)
  for (const [{ child, isRunning }, stdout] of [
    [deleted, /^\d+\nterm\n$/],
    [revoked, /^\d+\n$/],
  ] as const) {
    matches(t, { ...(await child.exited), stdout: child.stdout }, { code: 1, stdout })
    t.match(child.stderr, /^Warning: the lock is lost; ending the program\n.*^Error: the lock is lost: /ms)
    await waitFor('the end of the program', () => !isRunning(), { timeoutMs: 10_000 })
  }
})

t.test('a holder that is cut off ends its program before the lock passes on', ON_LINUX, async (t) => {
  const relay = workbench.own(await relayTo(server.url))
  const { child, kv } = await holding('cut', 'echo term; exit 0', relay.endpoint)
  relay.hang()
  await waitFor('SIGTERM', () => child.stdout.includes('term'))
  t.ok(await client.get(kv.key))
  matches(t, await child.exited, { code: 1 })
})

t.test('lock and elect count their lease as a fifth shorter', async (t) => {
  // They renew when two thirds of the TTL are left before they would give up: of 60 s, at 52 s rather than at 40 s.
  const leftAtRenewal = async (...args: string[]): Promise<number> => {
    const child = operator.spawn(args)
    const { lease } = await waitFor('the key', async () => (await client.getPrefix(`${args[1]}/`))[0] ?? false)
    let lowest = Infinity
    const isRenewed = async (): Promise<boolean> => {
      const { remaining } = (await client.leaseStatus(lease))!
      lowest = Math.min(lowest, remaining)
      return remaining > lowest
    }
    await waitFor('a renewal', isRenewed, { intervalMs: 200 })
    await child.kill()
    return lowest
  }
  for (const left of await Promise.all([leftAtRenewal('lock', 'early', '--ttl=60'), leftAtRenewal('elect', 'e', 'v')]))
    t.ok(left > 41, `${left} s left`)
})

t.test('make-mirror copies existing keys in batches that the destination takes', async (t) => {
  const flags = ['--max-txn-ops=20', '--max-request-bytes=30000']
  const destination = await workbench.start('quorate', { flags })
  const copy = await new Operator(workbench, destination.endpoint).connect()
  await fill(client, 200, (i) => `many/a${i}`, 'v')
  await fill(client, 10, (i) => `many/b${i}`, 'v'.repeat(20_000))
  const mirror = operator.spawn(['make-mirror', '--prefix=many/', destination.endpoint])
  await waitFor('the copy', async () => (await copy.count('many/')) === 210, { detail: () => mirror.stderr })
  const [found, expected] = await Promise.all([copy.getPrefix('many/'), client.getPrefix('many/')])
  t.same(
    found.map(({ key, value }) => [key, value]),
    expected.map(({ key, value }) => [key, value]),
  )
  t.ok(found.at(-1)!.modRevision < 50, `${found.at(-1)!.modRevision} revisions`)
  await mirror.kill()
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
