// Calls, maps, locks and leaderships outlast resets, silent connections, and refusals that are lifted again.
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { type AddressInfo, connect as dial, createServer } from 'node:net'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import t, { type Test } from 'tap'
import { connectWith } from '#src/client/index.ts'
import { stayAwake, systemClock, systemRandom } from '#src/host/index.ts'
import { type ConnectOptions, type EtcdClient, EtcdError, connect, startEtcd } from '#src/index.ts'
import { HandClock } from '#support/env.ts'
import { matches, rejects } from '#support/match.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { HANG_MS, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { connectOn } from './hand-client.ts'
import { holdsMany } from './many-locks.ts'
import { relayTo } from './relay.ts'

const timeoutMs = HANG_MS
const APP = { name: 'app', password: 'a' }

t.test('a client with certificate files survives a reset at every stage', { skip: missingOpenssl }, async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  lab.createCa('ca')
  for (const name of ['server', 'client']) lab.certificate('ca', name)
  const files = (name: string) => ({ certFile: lab.path(`${name}.crt`), keyFile: lab.path(`${name}.key`) })
  const caFile = lab.path('ca.crt')
  const etcd = workbench.own(
    await startEtcd({ listenClientUrls: 'https://127.0.0.1:0', ...files('server'), trustedCaFile: caFile }),
  )
  /** Chunks, of both directions, that pass before the reset. */
  let chunksLeft = 0
  let onReset = (): void => undefined
  const server = createServer((from) => {
    const to = dial(Number(new URL(etcd.endpoint).port), '127.0.0.1')
    const reset = (): void => void from.resetAndDestroy().once('close', onReset)
    for (const [socket, other] of [
      [from, to],
      [to, from],
    ] as const) {
      socket.on('error', () => undefined).on('close', () => other.destroy())
      socket.on('data', (chunk) => (--chunksLeft === 0 ? reset() : other.write(chunk)))
    }
    // The client sends nothing while it reads its files.
    if (chunksLeft === 0) void isReading.then(() => (chunksLeft--, reset()))
  })
  t.teardown(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const endpoints = `https://127.0.0.1:${(server.address() as AddressInfo).port}`

  // `connect` reads the three files once itself. The next reads are for a connection, and last until it is reset.
  let reads = 0
  let onReading = (): void => undefined
  const isReading = new Promise<void>((resolve) => (onReading = resolve))
  const wasReset = new Promise<void>((resolve) => (onReset = resolve))
  const read = async (path: string): Promise<Uint8Array> => {
    if (++reads > 3) await (onReading(), wasReset)
    return readFile(path)
  }
  const env = { clock: systemClock, random: systemRandom, stayAwake, readFile: read, lookup: async () => [] }

  let stage = 0
  for (; chunksLeft <= 0; stage++) {
    chunksLeft = stage
    const client = await connectWith(env, { endpoints, tls: { caFile, ...files('client') }, timeoutMs })
    const watch = client.watch('a')
    await watch.ready
    const { revision } = await etcd.client.put('a', '')
    matches(
      t,
      [(await watch.next()).value, await client.get('a')],
      Array(2).fill({ modRevision: revision }),
      `${stage}`,
    )
    const left = chunksLeft
    chunksLeft = -1
    await client.close()
    chunksLeft = left
  }
  t.ok(stage > 6, 'the stages reach from before the handshake to the last response')
})

t.test('a silent connection is dialed again', async (t) => {
  const workbench = new Workbench(t)
  const etcd = workbench.own(await startEtcd())
  const open = async (count: number) => {
    const relays = await Promise.all(Array.from({ length: count }, () => relayTo(etcd.endpoint)))
    const clock = new HandClock()
    const client = await connectOn(clock, { endpoints: relays.map(({ endpoint }) => endpoint), timeoutMs: 3_600_000 })
    workbench.own(client)
    for (const relay of relays) workbench.own(relay)
    /** Silences the connection of a relay, and moves the clock until `run` is done. gRPC's pings would take longer. */
    const whileSilent = async <T>(at: number, run: () => Promise<T>): Promise<T> => {
      relays[at]!.hang()
      relays[at]!.admit()
      let isDone = false
      const result = run().finally(() => (isDone = true))
      await waitFor('result', () => (clock.tick(20), isDone), { intervalMs: 1 })
      return result
    }
    return { client, whileSilent }
  }

  const reader = await open(1)
  t.equal(await reader.whileSilent(0, () => reader.client.count('none')), 0, 'for a read')

  const holder = await open(1)
  const lock = await holder.client.lock('job', { ttl: 3600 })
  await holder.client.watch('any').ready
  const reason = await holder.whileSilent(0, () => etcd.client.delete(lock.key).then(() => lock.ended()))
  matches(t, reason, { code: 'NOT_FOUND' }, 'for a lock')

  const several = await open(2)
  for (const at of [0, 1]) {
    t.equal(await several.whileSilent(at, () => several.client.get('none')), undefined, 'for each of several endpoints')
  }
})

/** Starts a server with the user `app`, whose client has a map and a leadership, and notes refusals. */
const background = async (t: Test, limits: string, beforeCall?: (method: string) => Promise<void>) => {
  const workbench = new Workbench(t)
  const quorateLimitsFile = join(workbench.directory(), 'limits.yaml')
  writeFileSync(quorateLimitsFile, limits)
  const { client: root, endpoint } = workbench.own(await startEtcd({ bcryptCost: 4, quorateLimitsFile }))
  for (const { name, password } of [{ name: 'root', password: 'r' }, APP]) {
    await root.auth.addUser(name, password)
    await root.auth.addRole(name)
    await root.auth.grantRole(name, name)
  }
  await root.auth.allowAll('app', 'readwrite', '')
  await root.auth.enable()
  const relay = workbench.own(await relayTo(endpoint))
  const refusals = new Set<string>()
  const onCall: ConnectOptions['onCall'] = async ({ method }, run) => {
    await beforeCall?.(method)
    return run().catch((error: unknown) => {
      if (error instanceof EtcdError) refusals.add(`${method} ${error.code}`)
      throw error
    })
  }
  const client = workbench.own(await connect({ endpoints: relay.endpoint, user: APP, timeoutMs, onCall }))
  const other = workbench.own(await connect({ endpoints: endpoint, user: APP, timeoutMs }))
  const lease = await client.lease(600)
  const leadership = await client.elect('boss', '', { lease })
  const map = await client.follow('config/')
  const isCurrent = async (): Promise<void> => {
    const { revision } = await root.put('config/a', '')
    await waitFor('the change', () => map.signal.aborted || (map.revision >= revision && !map.isStale))
    t.strictSame([map.signal.reason, leadership.signal.reason], [undefined, undefined])
  }
  /** The leadership must still watch its key. */
  const isWatchful = async (): Promise<void> => {
    await root.delete(leadership.key)
    matches(t, await leadership.ended(), { code: 'NOT_FOUND', message: /is gone/ })
  }
  await isCurrent()
  return { root, other, relay, refusals, lease, map, isCurrent, isWatchful }
}

t.test('a map and a leadership outlast a role that is revoked for a moment', async (t) => {
  const { root, relay, refusals, lease, map, isCurrent, isWatchful } = await background(t, '')
  await root.auth.revokeRole('app', 'app')
  relay.cut()
  await waitFor('a refusal', () => refusals.has('Range PERMISSION_DENIED'))
  await rejects(t, lease.renew(), { code: 'PERMISSION_DENIED' })
  t.ok(map.isStale)
  await root.auth.grantRole('app', 'app')
  await isCurrent()
  await lease.renew()
  await isWatchful()
})

t.test('a map and a leadership outlast the rate limit of the server', async (t) => {
  /** Methods before whose next call another client of the user takes the whole rate. */
  const starved = new Set<string>()
  const exhaust = async (client: EtcdClient): Promise<void> => {
    while (
      await client.count('a').then(
        () => true,
        () => false,
      )
    );
  }
  const limits = 'app: { user: app, requests-per-second: { hard: 10 } }'
  const { root, other, relay, refusals, map, isCurrent, isWatchful } = await background(t, limits, async (method) => {
    if (starved.delete(method)) await exhaust(other)
  })
  // After a compaction the map reads with Range, and the leadership with Txn.
  const missing = (): string[] =>
    ['Watch', 'Range', 'Txn'].filter((method) => !refusals.has(`${method} RESOURCE_EXHAUSTED`))
  while (missing().length > 0 && t.passing()) {
    relay.hang()
    relay.cut()
    await waitFor('a stale map', () => map.isStale)
    await root.put('config/b', '')
    await root.compact((await root.put('config/b', '')).revision)
    for (const method of missing()) starved.add(method)
    relay.heal()
    await isCurrent()
  }
  await isWatchful()
})

t.test('a leader that awaits `ended` keeps its process alive', async (t) => {
  const etcd = new Workbench(t).own(await startEtcd())
  const program = `
    import { connect } from '${pathToFileURL(join(repositoryRoot, 'bundle/client/index.js')).href}'
    const client = await connect({ endpoints: '${etcd.endpoint}', timeoutMs: ${timeoutMs} })
    const leadership = await client.elect('boss', '', { ttl: 600 })
    // The timer fires only if something else holds the process.
    setTimeout(() => client.delete(leadership.key), 500).unref()
    console.log((await leadership.ended()).code)`
  const options = { timeout: HANG_MS }
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program], options)
  t.equal(stdout, 'NOT_FOUND\n')
})

t.test('a watch reports a compaction that it missed while it was disconnected', async (t) => {
  const workbench = new Workbench(t)
  const etcd = workbench.own(await startEtcd())
  const relay = workbench.own(await relayTo(etcd.endpoint))
  const watch = workbench.own(await connect({ endpoints: relay.endpoint, timeoutMs })).watch('a')
  await watch.ready
  relay.hang()
  await etcd.client.put('a', '1')
  const { revision } = await etcd.client.put('a', '2')
  await etcd.client.compact(revision)
  relay.heal()
  await rejects(t, watch.next(), { code: 'OUT_OF_RANGE', compactRevision: revision })
})

t.test('locks and watches do not use up the streams of a connection', (t) => holdsMany(t, 150))
