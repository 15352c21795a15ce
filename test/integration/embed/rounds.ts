// Run by leaks.test.ts in a separate process: starts and closes servers, and prints what they leave behind.
import { startCluster, startEtcd } from '#src/index.ts'
import { delay } from '../../support/wait.ts'

const WARM = 30
const ROUNDS = 100

const traces = (): unknown => ({
  // Files of modules are still being closed at the start.
  resources: process.getActiveResourcesInfo().filter((name) => name !== 'CloseReq'),
  listeners: process.eventNames().map((name) => `${String(name)} ${process.listenerCount(name)}`),
  title: process.title,
  exitCode: process.exitCode,
})

const round = async (): Promise<void> => {
  const etcd = await startEtcd()
  const { client } = etcd
  const watch = client.watch('a')
  const lock = await client.lock('l')
  await client.put('a', 'x'.repeat(100_000), { lease: await client.lease(10) })
  await watch.next()
  // The watch, the lock and the lease stay open.
  await etcd.close()
  if (!lock.signal.aborted) throw new Error('the lock outlived its server')
}

const heapBytes = async (): Promise<number> => {
  for (let i = 0; i < 4; i++) {
    await delay(10)
    globalThis.gc?.()
  }
  return process.memoryUsage().heapUsed
}

const warnings: string[] = []
process.on('warning', ({ message }) => warnings.push(message))
// Node.js opens it when `node:assert` is loaded.
void process.stderr
const before = traces()
for (let i = 0; i < WARM; i++) await round()
const heapBefore = await heapBytes()
for (let i = 0; i < ROUNDS; i++) await round()
const heapAfter = await heapBytes()
const cluster = await startCluster(3)
await cluster.client.put('a', '1')
await cluster.close()
const roundBytes = (heapAfter - heapBefore) / ROUNDS
console.log(JSON.stringify({ before, after: traces(), warnings, roundBytes }))
