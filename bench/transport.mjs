// Unary calls that do nothing, on our server and on one of grpc-js: calls per second and CPU time of the server per
// call.
//
//   npm run bench -- transport [--seconds 4] [--rounds 2] [--calls 200] [--connections 20]
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { sized } from './support/brief.mjs'
import { runLoad } from './support/grpc-load.mjs'
import { targetOf } from './support/load-connection.mjs'
import { readOptions } from './support/options.mjs'
import { compare } from './support/rounds.mjs'

const REQUEST = Buffer.alloc(84, 'q')
const ANSWER = Buffer.alloc(24, 'r')
const self = fileURLToPath(import.meta.url)

const options = readOptions({
  serve: undefined,
  seconds: sized(4, 0.05),
  rounds: sized(2, 1),
  calls: 200,
  connections: 20,
})

if (options.serve !== undefined) await serve(options.serve)
else await compare({ ...options, contenders: ['grpc-js', 'ours'], setups: [{ title: 'Empty calls' }], measure })

/** Runs a server process, which reports its port, and then its CPU time on request. */
async function serve(kind) {
  const port = kind === 'ours' ? await serveOurs() : await serveGrpcJs()
  process.on('message', () => process.send(process.cpuUsage()))
  process.on('disconnect', () => process.exit())
  process.send(port)
}

async function serveOurs() {
  const { ServicePort, createGrpcServer, listenSpecs } = await import('../src/net/index.ts')
  const { Invoker } = await import('../src/api/invoker/index.ts')
  const { silentLogger, unaryMethod } = await import('../src/env/index.ts')
  const { systemClock } = await import('../src/host/index.ts')
  const bytes = { decode: (chunk, start, end) => chunk.subarray(start, end), encode: (message) => message }
  const service = {
    name: 'bench.Nothing',
    methods: [
      unaryMethod({ name: 'Do', request: bytes, response: bytes, handle: (_request, call) => call.respond(ANSWER) }),
    ],
  }
  const port = new ServicePort({
    specs: listenSpecs(['http://127.0.0.1:0']),
    tls: undefined,
    clock: systemClock,
    logger: silentLogger,
    endpoint: 'client',
    connectionsMax: 10_000,
  })
  await port.open()
  port.serve({
    grpc: createGrpcServer({
      invoker: new Invoker({ services: [service], clock: systemClock }),
      clock: systemClock,
      receiveBytesMax: 2 ** 21,
      concurrentStreamsMax: 2 ** 32 - 1,
      keepaliveTimeMs: 7_200_000,
      keepaliveTimeoutMs: 20_000,
      keepaliveMinTimeMs: 5000,
      stoppedStatus: { code: 14, message: 'stopped' },
    }),
  })
  return port.listeners[0].port
}

async function serveGrpcJs() {
  const { Server, ServerCredentials } = await import('@grpc/grpc-js')
  const server = new Server({ 'grpc.enable_channelz': 0 })
  const asIs = (bytes) => bytes
  server.register('/bench.Nothing/Do', (_call, done) => done(null, ANSWER), asIs, asIs, 'unary')
  return new Promise((resolve, reject) => {
    const credentials = ServerCredentials.createInsecure()
    server.bindAsync('127.0.0.1:0', credentials, (error, port) => (error === null ? resolve(port) : reject(error)))
  })
}

async function measure(_, kind) {
  const server = fork(self, ['--serve', kind])
  const cpuUs = async () => {
    server.send('cpu')
    const [{ user, system }] = await once(server, 'message')
    return user + system
  }
  const [port] = await once(server, 'message')
  let beforeUs
  const { rate, usedUs, calls, p99Ms, errors } = await runLoad({
    targets: [targetOf(port)],
    connections: options.connections,
    calls: options.calls,
    path: '/bench.Nothing/Do',
    payload: () => REQUEST,
    seconds: options.seconds,
    warmupSeconds: sized(1, 0),
    probe: { begin: async () => (beforeUs = await cpuUs()), end: async () => ({ usedUs: (await cpuUs()) - beforeUs }) },
  }).finally(() => server.kill())
  return { 'calls/s': rate, 'CPU per call, µs': usedUs / calls, 'p99, ms': p99Ms, errors }
}
