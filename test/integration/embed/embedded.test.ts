// Servers in the process of these tests, with ordinary clients.
import { getEventListeners, once } from 'node:events'
import { Etcd3 } from 'etcd3'
import t from 'tap'
import {
  type Etcd,
  type EtcdOptions,
  type Leadership,
  type LogLine,
  OptionRefused,
  connect,
  startCluster,
  startEtcd,
} from '#src/index.ts'
import { matches, rejects } from '#support/match.ts'
import { freePort } from '../../support/ports.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

t.test('one member in memory serves, loses its data, and leaves nothing open', async (t) => {
  const etcd = await startEtcd()
  t.match(etcd.endpoint, /^http:\/\/127\.0\.0\.1:\d+$/)
  const client = new Etcd3({ hosts: etcd.endpoint })
  await client.put('a').value('1')
  t.equal(await client.get('a').string(), '1')
  const lease = client.lease(60, { autoKeepAlive: false })
  await lease.put('short').value('lived')
  await etcd.clock.advance(61_000)
  t.equal(await client.get('short').string(), null, 'a minute later the lease is over')
  client.close()
  await etcd.close()
  await etcd.close()
  const next = await startEtcd({ listenClientUrls: etcd.endpoint })
  const again = new Etcd3({ hosts: next.endpoint })
  t.equal(await again.get('a').string(), null, 'nothing was kept')
  again.close()
  await next.close()
})

t.test('a directory keeps all data; a second server on it waits for the first to close', async (t) => {
  const dataDir = t.testdir()
  const first = await startEtcd({ dataDir })
  const client = new Etcd3({ hosts: first.endpoint })
  await client.put('a').value('1')
  client.close()
  await first.close()
  const second = await startEtcd({ dataDir })
  const again = new Etcd3({ hosts: second.endpoint })
  t.equal(await again.get('a').string(), '1')
  again.close()
  await second.close()
})

t.test('refuses options that etcd refuses, and unknown ones', async (t) => {
  await rejects(t, startEtcd({ heartbeatInterval: 1000, electionTimeout: 1000 }), {
    name: 'OptionRefused',
    message: /^--election-timeout\[1000ms\] should be at least as 5 times as --heartbeat-interval\[1000ms\]/,
  })
  t.ok(OptionRefused)
  for (const [options, message] of [
    [{ maxTxnOps: 'x' }, 'invalid value "x" for option maxTxnOps: parse error'],
    [{ preVote: 'maybe' }, 'invalid boolean value "maybe" for option preVote: parse error'],
    [{ tlsMinVersion: 'TLS9' }, 'tlsMinVersion: unexpected TLS version "TLS9" (must be one of: TLS1.2, TLS1.3)'],
    [{ dataDir: '/dev/null/x' }, 'failed to list data directory: open /dev/null/x: not a directory'],
    [
      { listenClientUrls: 'https://127.0.0.1:0', certFile: '/none.crt', keyFile: '/none.key' },
      'listener failed: open /none.crt: no such file or directory',
    ],
    [
      { authToken: 'jwt,pub-key=/none.pem,sign-method=RS256' },
      'auth: invalid auth options: open /none.pem: no such file or directory',
    ],
  ] as const) {
    await rejects(t, startEtcd(options as object), { message })
  }
  for (const [tls, message] of [
    [{ caFile: '/none.pem' }, 'tls.caFile: open /none.pem: no such file or directory'],
    [{ cert: 'x', key: 'x' }, 'tls.cert: not in PEM format'],
  ] as const) {
    await rejects(t, connect({ endpoints: 'https://127.0.0.1:1', tls }), { message })
  }
  await rejects(t, startEtcd({ colour: 1 } as object), new TypeError('there is no option colour'))
  const near = new TypeError('there is no option datadir; did you mean dataDir?')
  await rejects(t, startEtcd({ datadir: 'a' } as object), near)
  await rejects(t, startCluster(3, { datadir: undefined } as object), near)
  const taken = await startEtcd()
  await t.rejects(startEtcd({ listenClientUrls: taken.endpoint }), /address already in use/)
  await taken.close()
  const stopped = AbortSignal.abort(new Error('not now'))
  await rejects(t, startEtcd({ signal: stopped }), new Error('not now'))
})

t.test(
  'a signal aborts a start that waits for a directory, and has no effect after the server is closed',
  async (t) => {
    const dataDir = t.testdir()
    const { signal } = new AbortController()
    const first = await startEtcd({ dataDir, signal })
    await first.client.put('a', '1')
    await rejects(t, startEtcd({ dataDir, signal: AbortSignal.timeout(200) }), { name: 'TimeoutError' })
    t.equal((await first.client.get('a'))?.value, '1')
    await first.close()
    t.equal(getEventListeners(signal, 'abort').length, 0)
    const stop = new AbortController()
    const second = await startEtcd({ dataDir, signal: stop.signal })
    t.equal((await second.client.get('a'))?.value, '1')
    stop.abort()
    await rejects(t, second.client.get('a'), { code: 'CANCELLED' })
    await second.close()
  },
)

t.test('reset restores stopped and disconnected members, and watches continue', async (t) => {
  const cluster = await startCluster(3)
  t.teardown(() => cluster.close())
  const { client } = cluster
  const watch = client.watchAll('')
  const lease = await client.lease(60)
  await client.put('a', '1', { lease })
  const leader = await cluster.leader()
  leader.isolate()
  await cluster.members.find(({ name }) => name !== leader.name)!.kill()
  await cluster.reset()
  t.ok(cluster.members.every(({ isRunning }) => isRunning))
  t.same(await cluster.dump(), {})
  t.ok(lease.signal.aborted)
  await client.put('b', '2')
  const seen: string[] = []
  for await (const { type, key } of watch) {
    seen.push(`${type} ${key}`)
    if (key === 'b') break
  }
  t.same(seen, ['put a', 'delete a', 'put b'])
  await t.rejects(cluster.clock.advance(-1), RangeError)
  await t.rejects(cluster.clock.advance(NaN), RangeError)
})

t.test('three members survive the death, return and isolation of their leader', async (t) => {
  const cluster = await startCluster(3)
  t.teardown(() => cluster.close())
  const client = new Etcd3({ hosts: [...cluster.endpoints] })
  t.teardown(() => client.close())
  await client.put('a').value('1')

  const first = await cluster.leader()
  await first.kill()
  t.notOk(first.isRunning)
  await cluster.clock.advance(3_000)
  const second = await cluster.leader()
  t.not(second.name, first.name)
  const own = (endpoint: string) => new Etcd3({ hosts: endpoint })
  const through = own(second.endpoint)
  await through.put('a').value('2')
  await first.start()
  const returned = own(first.endpoint)
  t.equal(await returned.get('a').string(), '2', 'at the same endpoint, with what it missed')
  returned.close()

  second.isolate()
  await cluster.clock.advance(3_000)
  t.not((await cluster.leader()).name, second.name)
  second.rejoin()
  t.equal(await through.get('a').string(), '2')
  through.close()
})

/** Returns the log of a server that starts, takes a write, and closes. */
const logOf = async (options: EtcdOptions): Promise<LogLine[]> => {
  const lines: LogLine[] = []
  const etcd = await startEtcd({ ...options, logger: (line) => lines.push(line) })
  await etcd.client.put('a', '1')
  await etcd.close()
  return lines
}

t.test('logLevel chooses the lines that the logger gets', async (t) => {
  const levelsAt = async (logLevel: string | undefined): Promise<string[]> =>
    [...new Set((await logOf({ logLevel })).map(({ level }) => level))].sort()
  t.same(await levelsAt(undefined), ['info', 'warn'])
  t.same(await levelsAt('WARN'), ['warn'])
  t.same(await levelsAt('error'), [])
  t.same(await levelsAt('debug'), ['debug', 'info', 'warn'])
  t.ok((await logOf({ logLevel: 'debug' })).some(({ message }) => message === 'request stats'))
  await rejects(t, startEtcd({ logLevel: 'loud' }), { name: 'OptionRefused', message: /^logLevel: .*level: "loud"/ })
})

t.test('no line of a member in memory names a data directory', async (t) => {
  const naming = async (options: EtcdOptions, directory: string): Promise<string[]> =>
    (await logOf(options)).flatMap(({ message, fields }) =>
      Object.values(fields).some((value) => typeof value === 'string' && value.includes(directory)) ? message : [],
    )
  t.same(await naming({ name: 'm0' }, 'm0.etcd'), [])
  t.same(await naming({ dataDir: ':memory:' }, ':memory:'), [])
  const dataDir = t.testdir()
  const onDisk = await naming({ dataDir }, dataDir)
  for (const line of ['starting an etcd server', 'started to purge file', 'closed etcd server'])
    t.ok(onDisk.includes(line), line)
})

/** Returns the options of each member of a cluster with peer ports. */
const peersOf = async (size: number): Promise<EtcdOptions[]> => {
  const urls = await Promise.all(Array.from({ length: size }, async () => `http://127.0.0.1:${await freePort()}`))
  return urls.map((url, i) => ({
    name: `m${i}`,
    listenPeerUrls: url,
    initialAdvertisePeerUrls: url,
    // Members after the third are added later.
    initialCluster: urls.flatMap((each, j) => (j < 3 || j === i ? `m${j}=${each}` : [])).join(),
    strictReconfigCheck: false,
  }))
}

t.test('a member in memory that cannot rejoin asks for dataDir', async (t) => {
  const workbench = new Workbench(t)
  const peers = await peersOf(3)
  const members = await Promise.all(peers.map(async (options) => workbench.own(await startEtcd(options))))
  for (const { client } of members) await client.get('a')
  await members[2]!.close()
  for (const initialClusterState of ['new', 'existing', 'auto'] as const) {
    await t.rejects(startEtcd({ ...peers[2], initialClusterState }), /the option dataDir/, initialClusterState)
  }
})

t.test('a joining member waits for a promotion that can come, and tells when it is removed', async (t) => {
  const workbench = new Workbench(t)
  const peers = (await peersOf(4)).map((options) => ({ ...options, dataDir: workbench.directory() }))
  const start = async (i: number, options?: EtcdOptions) =>
    workbench.own(await startEtcd({ ...peers[i], initialClusterState: i < 3 ? 'auto' : 'join', ...options }))
  const [first, , third] = await Promise.all([start(0), start(1), start(2)])
  await first.client.put('config/a', '1')
  await third.close()

  const giveUp = new AbortController()
  const logger = ({ message }: LogLine): void => {
    if (message === 'ready to serve client requests') setImmediate(() => giveUp.abort(new Error('not now')))
  }
  await rejects(t, start(3, { logger, signal: giveUp.signal }), new Error('not now'))

  const messages: string[] = []
  const learner = await start(3, { logger: ({ message }) => messages.push(message) })
  t.match(messages.join(), /refuses calls until it is promoted/, 'the program can go on to start the third member')
  await learner.close()

  await start(2)
  const { client, signal } = await start(3)
  t.equal((await client.get('config/a'))?.value, '1')

  const [map, lock] = [await client.follow('config/'), await client.lock('job', { ttl: 600 })]
  const watched = client.watch('none')[Symbol.asyncIterator]().next()
  const led = client.lead('job', () => t.fail('the lock is held'), { ttl: 600 })
  t.notOk(signal.aborted)
  await first.client.cluster.removeMember((await client.cluster.status()).id)
  await waitFor('end of the member', () => signal.aborted)
  matches(t, signal.reason, { message: /was removed from its cluster/ })
  t.ok(map.signal.aborted && lock.signal.aborted)
  t.ok((await watched).done)
  t.equal(await led, undefined)
})

t.test('close lets a leader finish and resign, and the option signal does not', async (t) => {
  const workbench = new Workbench(t)
  for (const how of ['close', 'signal']) {
    const [dataDir, stop] = [workbench.directory(), new AbortController()]
    const etcd = workbench.own(await startEtcd({ dataDir, signal: stop.signal }))
    let isLeading = false
    const work = async (leadership: Leadership): Promise<void> => {
      isLeading = true
      await leadership.ended()
      await etcd.client.put('last', 'words')
    }
    const led = etcd.client.lead('job', work, { ttl: 600 })
    await waitFor('leadership', () => isLeading)
    if (how === 'close') void etcd.close()
    else stop.abort(new Error('at once'))
    await Promise.all([led, once(etcd.signal, 'abort')])
    matches(t, etcd.signal.reason, { message: how === 'close' ? 'the member is closed' : 'at once' })
    const { client } = workbench.own(await startEtcd({ dataDir }))
    const found = [(await client.get('last'))?.value, (await client.leader('job')) !== undefined]
    t.same(found, how === 'close' ? ['words', false] : [undefined, true], how)
  }
})

t.test('a stand-in for an Etcd needs no signal, and a cluster outlives a stop of all members', async (t) => {
  const workbench = new Workbench(t)
  const { signal, ...rest } = workbench.own(await startEtcd())
  const standIn: Etcd = rest
  await standIn.close()
  t.ok(signal.aborted)

  const { client, members } = workbench.own(await startCluster(1))
  const map = await client.follow('')
  await members[0]!.stop()
  await members[0]!.start()
  await client.put('a', '1')
  await waitFor('the change', () => map.has('a'))
  t.notOk(map.signal.aborted)
})

t.test('a read replica and a manual learner start without a promotion', async (t) => {
  const workbench = new Workbench(t)
  const urls = await Promise.all([0, 1, 2].map(async () => `http://127.0.0.1:${await freePort()}`))
  const start = async (i: number, listed: readonly number[], options: EtcdOptions = {}) => {
    const own = { name: `m${i}`, listenPeerUrls: urls[i], initialAdvertisePeerUrls: urls[i] }
    const initialCluster = listed.map((j) => `m${j}=${urls[j]}`).join()
    const common = { dataDir: workbench.directory(), maxLearners: 3, strictReconfigCheck: false }
    return workbench.own(await startEtcd({ ...own, ...common, initialCluster, ...options }))
  }
  const { cluster } = (await start(0, [0])).client
  await cluster.addMember([urls[1]!], { isLearner: true })
  await start(1, [0, 1], { initialClusterState: 'existing' })
  await start(2, [0], { initialClusterState: 'join', quorateLearnerReads: true })
  t.equal((await cluster.members()).filter(({ isLearner }) => isLearner).length, 2)
})
