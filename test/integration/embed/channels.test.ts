// Properties of the client's gRPC connections: addresses behind a name, flow control, and the end of the process.
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, type Socket, connect as dial, createServer } from 'node:net'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import t, { type Test } from 'tap'
import { openEndpoints } from '#src/tools/cli/common/connection.ts'
import { HandClock } from '#support/env.ts'
import { matches, rejects } from '#support/match.ts'
import { systemClock } from '#src/host/index.ts'
import { type ClientEvent, connect, startEtcd } from '#src/index.ts'
import { etcdserverpb } from '#src/proto/index.ts'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { waitFor, HANG_MS } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { connectOn } from './hand-client.ts'
import { relayAt, relayTo } from './relay.ts'

const timeoutMs = HANG_MS

const skipNames = missingOpenssl || (process.platform !== 'linux' && 'only Linux has 127.0.0.2')
t.test('each address behind a name is tried, and TLS verifies the name', { skip: skipNames }, async (t) => {
  const workbench = new Workbench(t)
  const lab = workbench.own(new CertificateLab())
  lab.createCa('ca')
  lab.certificate('ca', 'server', { names: 'DNS:etcd.localhost,IP:127.0.0.1,IP:127.0.0.2' })
  const files = { certFile: lab.path('server.crt'), keyFile: lab.path('server.key') }
  const etcd = workbench.own(await startEtcd({ ...files, listenClientUrls: 'https://127.0.0.1:0' }))
  const first = workbench.own(await relayTo(etcd.endpoint))
  const { port } = new URL(first.endpoint)
  workbench.own(await relayAt('127.0.0.2', Number(port), etcd.endpoint))
  const clock = new HandClock()
  const events: string[] = []
  const onEvent = ({ type }: ClientEvent): void => void events.push(type)
  const open = (host: string) =>
    connectOn(clock, { endpoints: `https://${host}:${port}`, tls: { caFile: lab.path('ca.crt') }, onEvent }, [
      '127.0.0.1',
      '127.0.0.2',
    ])
  await rejects(t, open('other.localhost'), {
    code: 'UNAVAILABLE',
    message: /valid for etcd\.localhost, not other\.localhost/,
  })

  const client = workbench.own(await open('etcd.localhost'))
  const watch = client.watch('a')
  await watch.ready
  first.hang()
  await etcd.client.put('a', '1')
  events.length = 0
  const found = client.get('a')
  await clock.advance(400)
  t.equal((await found)?.value, '1')
  t.equal(events[0], 'retry', "before gRPC's keepalive ends the connection")
  let event: unknown
  void watch.next().then(({ value }) => (event = value))
  await waitFor('the event', () => (clock.tick(50), event !== undefined))
  matches(t, event, { value: '1' })
})

/**
 * Forwards connections, and holds the client's bytes until the server has been quiet for 20 ms. Each release is one
 * round trip of a link that has no limit but its latency, so their number does not depend on the speed of the machine.
 */
const distantFrom = async (t: Test, endpoint: string) => {
  const way = { endpoint: '', roundTrips: 0 }
  const sockets: Socket[] = []
  const server = createServer((near) => {
    const far = dial(Number(new URL(endpoint).port), '127.0.0.1').setNoDelay()
    const held: Buffer[] = []
    let hasReceived = false
    const timer = setTimeout(() => {
      if (held.length === 0) return
      if (hasReceived) way.roundTrips++
      hasReceived = false
      far.write(Buffer.concat(held.splice(0)))
    }, 20)
    near.setNoDelay().on('data', (bytes: Buffer) => void (held.push(bytes), timer.refresh()))
    far.on('data', (bytes: Buffer) => {
      hasReceived = true
      timer.refresh()
      near.write(bytes)
    })
    for (const socket of [near, far]) sockets.push(socket.on('error', () => undefined))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  way.endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return way
}

t.test('6 MB take few round trips, for the client and for the archiver', async (t) => {
  const workbench = new Workbench(t)
  const etcd = workbench.own(await startEtcd())
  for (let i = 0; i < 6; i++) await etcd.client.put(`k${i}`, 'x'.repeat(1_000_000))
  const way = await distantFrom(t, etcd.endpoint)
  const client = workbench.own(await connect({ endpoints: way.endpoint, timeoutMs }))
  const archivers = workbench.own(
    openEndpoints([way.endpoint], { clock: systemClock, dialTimeoutMs: timeoutMs }, timeoutMs),
  )
  const member = await archivers.follow(async (connected) => connected)
  const { MaintenanceService, SnapshotRequest } = etcdserverpb
  const transfers = {
    read: async () => (await client.getPrefix('k')).reduce((bytes, { value }) => bytes + value.length, 0),
    watch: async () => {
      let bytes = 0
      for await (const { value } of client.watchPrefix('k', { from: 1 })) if ((bytes += value.length) >= 6e6) break
      return bytes
    },
    snapshot: async () => {
      let bytes = 0
      const { methods } = MaintenanceService
      for await (const { blob } of member.stream(MaintenanceService, methods.snapshot, new SnapshotRequest()))
        bytes += blob.length
      return bytes
    },
  }
  for (const [name, transfer] of Object.entries(transfers)) {
    way.roundTrips = 0
    t.ok((await transfer()) >= 6e6)
    // HTTP/2's default window needs 92 or more.
    t.ok(way.roundTrips <= 20, `${name}: ${way.roundTrips} round trips`)
  }
})

t.test('renewals and held locks do not keep the process alive, but other calls do', async (t) => {
  const etcd = new Workbench(t).own(await startEtcd())
  const program = `
    import { connect } from '${pathToFileURL(join(repositoryRoot, 'bundle/client/index.js')).href}'
    const client = await connect({ endpoints: '${etcd.endpoint}', timeoutMs: ${timeoutMs} })
    const lease = await client.lease(600)
    await lease.renew()
    await client.namespace('app/').lock('held')
    await client.put('a', '1')
    const watch = client.watch('a')
    await watch.ready
    await client.put('ready', '')
    console.log((await watch.next()).value.value)
    watch.close()`
  const watch = etcd.client.watch('ready')
  await watch.ready
  const exited = promisify(execFile)(process.execPath, ['--input-type=module', '-e', program], { timeout: HANG_MS })
  await Promise.race([watch.next(), exited])
  await etcd.client.put('a', '2')
  t.equal((await exited).stdout, '2\n')
})
