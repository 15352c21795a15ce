// The connections of the commands and of the archiver, on links that are slow but carry bytes.
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo, NetConnectOpts } from 'node:net'
import { connect } from 'node:net'
import { buffer } from 'node:stream/consumers'
import t from 'tap'
import { ArchiverSession, type SessionOptions } from '#src/backup/archive/archiver/session.ts'
import { ArchiveLag } from '#src/backup/archive/archiver/lag.ts'
import { S3Bucket, connectS3 } from '#src/backup/archive/s3/index.ts'
import { type Endpoint, EtcdError, GrpcLink } from '#src/client/index.ts'
import { pause } from '#src/env/index.ts'
import { plainAgent } from '#src/net/index.ts'
import { etcdserverpb } from '#src/proto/index.ts'
import { seededRandom } from '#support/base.ts'
import { FAR_MS, HandClock } from '#support/env.ts'
import { SlowLink } from '#support/net/slow-link.ts'
import { serve, textCodec } from '#support/net.ts'

t.test("a command's connection lasts while bytes arrive, and ends after the keepalive timeout without", async (t) => {
  const served = await serve()
  const clock = new HandClock({ turns: 'process' })
  const link = await SlowLink.open(t, clock, served.tcpPort)
  const keepalive = { keepaliveTimeMs: 10_000, keepaliveTimeoutMs: 6000 }
  // gRPC compares deadlines with the real time.
  const clientClock = { wallMs: Date.now, monotonicMs: () => clock.monotonicMs(), after: clock.after.bind(clock) }
  const client = new GrpcLink({ clock: clientClock, endpoint: link.url, ...keepalive })
  await client.dial(FAR_MS, true)
  t.teardown(() => served.close())
  t.teardown(() => client.close())
  const method = { name: 'Count', kind: 'server_stream', request: textCodec, response: textCodec } as const
  let outcome: unknown
  await link.run(0, 200)
  client
    .stream({ name: 'test.Echo' }, method, '1 3000000', { headers: {} })
    .next()
    .catch(({ code }: EtcdError) => (outcome = code))
  await link.run(10_000, 40_000)
  await link.run(0, 14_000)
  t.equal(outcome, undefined)
  await link.run(0, 20_000, () => outcome !== undefined)
  t.equal(outcome, 'UNAVAILABLE')
})

t.test('a replaced connection ends after its own silence, while the new one carries bytes', async (t) => {
  const served = await serve()
  const clock = new HandClock({ turns: 'process' })
  const clientClock = { wallMs: Date.now, monotonicMs: () => clock.monotonicMs(), after: clock.after.bind(clock) }
  const endpoint = `127.0.0.1:${served.tcpPort}`
  // No real ping falls into the test.
  const client = new GrpcLink({ clock: clientClock, endpoint, keepaliveTimeMs: 100_000, keepaliveTimeoutMs: 6000 })
  t.teardown(() => served.close())
  t.teardown(() => client.close())
  const call = async (name: string): Promise<string> => {
    await client.dial(FAR_MS, true)
    const method = { name, kind: 'unary', request: textCodec, response: textCodec } as const
    return client.unary({ name: 'test.Echo' }, method, 'x', { headers: {} })
  }
  let [outcome, seconds]: [unknown, number] = [undefined, 0]
  call('Hang').catch(({ code }: EtcdError) => (outcome = code))
  await call('Say')
  client.redial()
  for (; outcome === undefined && seconds < 200; seconds++, clock.tick(500), clock.tick(500)) await call('Say')
  t.same([outcome, seconds >= 106], ['UNAVAILABLE', true])
})

t.test('the archiver stays with a member while the bytes of its watch arrive', async (t) => {
  const clock = new HandClock()
  const link = { isFlowing: true, delaysCalls: false, revision: 1 }
  const member = {
    unary: async () => {
      if (!link.delaysCalls) return { header: { revision: link.revision }, members: [] }
      await pause(clock, 5000, new AbortController().signal)
      throw new EtcdError('DEADLINE_EXCEEDED', 'late')
    },
    stream: async function* (...[, , , { signal, onBytes } = {}]: Parameters<Endpoint['stream']>) {
      yield { response: Object.assign(new etcdserverpb.WatchResponse(), { created: true }) }
      while (!signal!.aborted) {
        await pause(clock, 1000, signal)
        if (link.isFlowing) onBytes?.()
      }
    },
  }
  const nothing = (): undefined => undefined
  const session = new ArchiverSession({
    member,
    clock,
    lag: new ArchiveLag(0),
    leaseIntervalMs: 1000,
    position: undefined,
    report: () => ({ archive: '00000000', lagMs: 0, reasons: [] }),
    onMembers: nothing,
    log: { begin: nothing, note: nothing },
    leases: { restart: nothing, list: () => member.unary() },
    signal: new AbortController().signal,
    newTimeline: () => 'timeline',
    onPosition: nothing,
    onAuth: nothing,
  } as unknown as SessionOptions)
  let failure = ''
  session.run().catch(({ message }: Error) => (failure = message))
  await clock.advance(2000)
  link.revision = 2
  await clock.advance(60_000)
  t.equal(failure, '', 'one response takes a minute')
  link.delaysCalls = true
  await clock.advance(60_000)
  t.equal(failure, '', 'the responses to calls wait behind it')
  link.isFlowing = false
  await clock.advance(20_000)
  t.match(failure, /late/)
})

t.test("each attempt of an upload is written in pieces, whose progress the socket's timeout sees", async (t) => {
  const bodies: Buffer[] = []
  const store = createServer((request, response) => {
    void buffer(request).then((body) => {
      if (request.method === 'PUT') bodies.push(body)
      response.writeHead(request.method === 'PUT' && bodies.length === 1 ? 500 : 200, { etag: '"tag"' }).end()
    })
  })
  await once(store.listen(0, '127.0.0.1'), 'listening')
  const before = process.env
  process.env = {
    AWS_ENDPOINT_URL: `http://127.0.0.1:${(store.address() as AddressInfo).port}`,
    AWS_ACCESS_KEY_ID: 'test',
    AWS_SECRET_ACCESS_KEY: 'test',
    AWS_EC2_METADATA_DISABLED: 'true',
    HOME: t.testdir(),
  }
  let largestBytes = 0
  const connectNoting = (target: NetConnectOpts) => {
    const socket = connect(target)
    const write = socket.write.bind(socket) as (data: Uint8Array, ...rest: unknown[]) => boolean
    socket.write = (data: Uint8Array, ...rest: unknown[]) => {
      largestBytes = Math.max(largestBytes, data.length)
      return write(data, ...rest)
    }
    return socket
  }
  const agents = { httpAgent: Object.assign(plainAgent(), { createConnection: connectNoting }) }
  const client = await connectS3({ wallMs: Date.now, bucket: 'bucket', region: 'own-region-1', agents })
  t.teardown(() => {
    process.env = before
    client.destroy()
    store.close()
  })
  const bytes = Buffer.from(seededRandom().bytes(1_000_000))
  await new S3Bucket({ client, bucket: 'bucket', prefix: '' }).put('object', bytes)
  t.same(
    bodies.map((body) => body.equals(bytes)),
    [true, true],
  )
  t.equal(largestBytes, 64 * 1024)
})
