// Load generator for unary calls with a fixed number of open calls, cheap enough to measure fast servers.
//
// As a program, it makes puts until it is killed: node bench/support/grpc-load.mjs PORT CONNECTIONS CALLS
import { pathToFileURL } from 'node:url'
import { LoadConnection, targetOf } from './load-connection.mjs'
import { Measurement } from './measurement.mjs'
import { PUT, smallPut } from './requests.mjs'

/**
 * Keeps `calls` calls open over `connections` connections, which go to the `targets` in turn. `payload(i)` is the
 * message of the i-th call, `path` its method or, as a function of i, the methods. A call whose grpc-status is not 0
 * counts as error. With more connections than calls, a call moves on to the next connection when it is answered.
 */
export async function runLoad({ targets, connections, calls, path, payload, seconds, warmupSeconds = 1, probe }) {
  const measurement = new Measurement()
  const run = { measurement, next: 0, path: typeof path === 'function' ? path : () => path, payload }
  const clients = Array.from({ length: connections }, (_, i) => new UnaryClient(run, targets[i % targets.length]))
  if (calls < connections)
    for (const [i, client] of clients.entries()) client.successor = clients[(i + 1) % connections]
  try {
    await Promise.all(clients.map((client) => client.connection.open()))
    for (let i = 0; i < calls; i++) clients[i % connections].call()
    return await measurement.take(seconds, warmupSeconds, probe)
  } finally {
    measurement.running = false
    for (const { connection } of clients) connection.close()
  }
}

class UnaryClient {
  /** The client that makes the next call after a response. */
  successor = this
  #run
  connection
  #startedMs = new Map()

  constructor(run, target) {
    this.#run = run
    this.connection = new LoadConnection(target, this)
  }

  call() {
    const run = this.#run
    const i = run.next++
    this.#startedMs.set(this.connection.call(run.path(i), run.payload(i)), performance.now())
  }

  onEnd(id, status) {
    const startedMs = this.#startedMs.get(id)
    this.#startedMs.delete(id)
    this.#run.measurement.note(performance.now() - startedMs, status !== '0')
    if (this.#run.measurement.running) this.successor.call()
  }

  /** A failed call, unless it was answered before (RFC 9113 section 8.1). */
  onReset(id, code) {
    if (!this.#startedMs.has(id)) return
    console.error(`RST_STREAM with code ${code} instead of an answer`)
    this.onEnd(id, undefined)
  }
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  const [port, connections, calls] = process.argv.slice(2).map(Number)
  await runLoad({ targets: [targetOf(port)], connections, calls, path: PUT, payload: smallPut, seconds: 86_400 })
}
