// The first seconds of fresh servers: the time to the first responses, and the first writes of a few clients. Nothing
// is warmed up.
import { setTimeout as delay } from 'node:timers/promises'
import { BenchCluster } from './bench-cluster.mjs'
import { sized } from './brief.mjs'
import { RawClient } from './raw-client.mjs'
import { PUT, putRequest } from './requests.mjs'

const CLIENTS = 8
const MANY_CLIENTS = sized(1000, 10)
const VALUE = Buffer.alloc(256, 'v')
/** Pause between the first response and the first write, in which the server finishes its start. */
const IDLE_MS = sized(5000, 0)

/** Parts of the load, run in order: name, number of writes and number of clients. */
const PARTS = [
  { name: 'puts 1 to 1,000', puts: 1000, clients: CLIENTS },
  { name: 'puts to 10,000', puts: 9000, clients: CLIENTS },
  { name: 'puts to 20,000', puts: 10_000, clients: CLIENTS },
  { name: '100,000 puts, 1000 clients', puts: 100_000, clients: MANY_CLIENTS },
]

/** Measures one fresh cluster. CPU time and resident memory are sums over the members. */
export async function runCold(kind, options) {
  const cluster = new BenchCluster(kind, options)
  try {
    const startedMs = performance.now()
    await cluster.start()
    const startMs = performance.now() - startedMs
    const startCpuMs = cluster.cpuSeconds() * 1000
    const [leader] = await cluster.targets()
    await delay(IDLE_MS)
    const result = { 'first responses of all: ms / CPU ms': [startMs, startCpuMs], 'idle, MiB': cluster.rssMib() }
    const clients = await Promise.all(Array.from({ length: CLIENTS }, () => RawClient.open(leader)))
    let written = 0
    for (const part of PARTS) {
      const cpuSeconds = cluster.cpuSeconds()
      const beganMs = performance.now()
      const last = written + sized(part.puts, 10)
      const write = async (i) => {
        while (written < last) await clients[i % CLIENTS].call(PUT, putRequest(keyOf(written++), VALUE))
      }
      await Promise.all(Array.from({ length: part.clients }, (_, i) => write(i)))
      const ms = performance.now() - beganMs
      const cpuUs = ((cluster.cpuSeconds() - cpuSeconds) * 1e6) / part.puts
      result[`${part.name}: ms / CPU µs for each / MiB after`] = [ms, cpuUs, cluster.rssMib()]
    }
    for (const client of clients) client.close()
    return result
  } finally {
    await cluster.close()
  }
}

const keyOf = (i) => Buffer.from(`cold/${String((i * 7919) % 1_000_003).padStart(9, '0')}`)
