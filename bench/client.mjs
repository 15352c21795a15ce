// CPU of the client process for each get, put and lease renewal, beside npm `etcd3`:
//
//   npm run bench -- client [--calls 20000] [--rounds 3] [--concurrency 1,64] [--endpoints 1]
//
// Each run is a process of its own against one member, and the clients take turns. With --endpoints 3 this client gets
// the member's address three times, so that it arms its timers for hung members.
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { sized } from './support/brief.mjs'
import { needPositive, readOptions, refuse } from './support/options.mjs'
import { compare } from './support/rounds.mjs'

const options = readOptions({
  calls: sized(20000, 20),
  rounds: sized(3, 1),
  concurrency: sized('1,64', '2'),
  endpoints: 1,
  child: undefined,
})
needPositive(options, 'calls', 'endpoints')
if (!/^[1-9]\d*(,[1-9]\d*)*$/.test(options.concurrency)) refuse('--concurrency takes positive integers')

const VALUE = 'x'.repeat(100)
const TTL_S = 600
const OPERATIONS = ['get', 'put', 'renewal']

/** Each returns the operations of one worker, which has a lease of its own. */
const CLIENTS = {
  etcd3: async (target) => {
    const { Etcd3 } = await import('etcd3')
    const client = new Etcd3({ hosts: target })
    return async (key) => {
      const lease = client.lease(TTL_S, { autoKeepAlive: false })
      const ID = await lease.grant()
      // Its automatic renewals write to a stream that stays open; `keepaliveOnce` would open one each time.
      const stream = await client.leaseClient.leaseKeepAlive()
      let onResponse
      stream.on('data', () => onResponse())
      return {
        get: () => client.get(key).string(),
        put: () => client.put(key).value(VALUE).exec(),
        renewal: () => new Promise((resolve) => ((onResponse = resolve), stream.write({ ID }))),
      }
    }
  },
  quorate: async (target) => {
    const { connect } = await import('../bundle/client/index.js')
    const client = await connect({ endpoints: Array(options.endpoints).fill(target) })
    return async (key) => {
      const lease = await client.lease(TTL_S)
      // `check` is what the timer of a lease calls.
      return { get: () => client.get(key), put: () => client.put(key, VALUE), renewal: () => lease.check() }
    }
  },
}

if (options.child === undefined) await compareClients()
else await measure(JSON.parse(options.child))

async function measure({ name, target, concurrency }) {
  // Automatic renewals do not keep a process alive.
  setInterval(() => undefined, 1000)
  const workerOf = await CLIENTS[name](target)
  const workers = await Promise.all(Array.from({ length: concurrency }, (_, i) => workerOf(`bench/${i}`)))
  await Promise.all(workers.map(({ put }) => put()))
  const repeat = (operation, calls) =>
    Promise.all(
      workers.map(async (worker) => {
        while (calls-- > 0) await worker[operation]()
      }),
    )
  const calls = options.calls
  const micros = {}
  for (const operation of OPERATIONS) {
    await repeat(operation, calls / 2)
    const before = process.cpuUsage()
    await repeat(operation, calls)
    const { user, system } = process.cpuUsage(before)
    micros[operation] = (user + system) / calls
  }
  process.stdout.write(JSON.stringify(micros), () => process.exit(0))
}

async function compareClients() {
  const { BenchServer } = await import('./support/bench-server.mjs')
  const server = new BenchServer('quorate', { flags: ['--unsafe-no-fsync'] })
  const sizes = [`--calls=${options.calls}`, `--endpoints=${options.endpoints}`]
  const setups = options.concurrency.split(',').map((n) => ({ title: `CPU per call, µs, ${n} at a time`, n }))
  const run = async ({ n }, name) => {
    const child = JSON.stringify({ name, target: `127.0.0.1:${server.port}`, concurrency: Number(n) })
    const args = [fileURLToPath(import.meta.url), ...sizes, '--child', child]
    return JSON.parse((await promisify(execFile)(process.execPath, args)).stdout)
  }
  try {
    await server.start()
    await compare({ ...options, contenders: Object.keys(CLIENTS), setups, measure: run })
  } finally {
    await server.close()
  }
}
