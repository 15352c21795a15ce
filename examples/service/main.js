// Runs one instance. With NODE_ENV=development it needs no other variable, and is alone; README.md shows three.
import { once } from 'node:events'
import { hostname } from 'node:os'
import { startMember } from 'quorate'
import { startService } from './service.js'

const { DATA_DIR = 'data', ADDRESS, PEERS, CLUSTER_SECRET, HOST, PORT = '8080' } = process.env
const name = ADDRESS || `${hostname()}-${process.pid}`

// Before the start, which may wait for long: the first process of a container ignores a signal that has no handler.
const stop = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => stop.abort())

const member = await startMember({
  dataDir: DATA_DIR,
  address: ADDRESS,
  peers: PEERS,
  secret: CLUSTER_SECRET,
  signal: stop.signal,
}).catch((error) => {
  if (stop.signal.aborted) process.exit(0)
  // PM2 would keep a worker that only throws here.
  console.error(error)
  process.exit(1)
})
// If the member has stopped for good, fail, so that Docker or Kubernetes starts this instance again.
member.signal.addEventListener('abort', () => {
  if (!stop.signal.aborted) process.exitCode = 1
  stop.abort()
})

const service = await startService({ client: member.client, name, host: HOST, port: Number(PORT) })
console.log(`${name} answers at ${service.url}`)

if (!stop.signal.aborted) await once(stop.signal, 'abort')
// The member goes last, because the service needs it to resign and to leave the list.
await service.close()
await member.close()
