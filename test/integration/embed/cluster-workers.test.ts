// The workers of `node:cluster` share the address of a plain `listen`. Each embedded server must have its own.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { matches } from '#support/match.ts'
import { Workbench } from '../../support/workbench.ts'

/** The second worker starts while the first one serves, and also asks for that one's port. */
const PROGRAM = `
import cluster from 'node:cluster'
import { once } from 'node:events'
if (cluster.isPrimary) {
  const [first] = await once(cluster.fork(), 'message')
  const [second] = await once(cluster.fork({ TAKEN: new URL(first.endpoints[0]).port }), 'message')
  console.log(JSON.stringify([first, second]))
  for (const worker of Object.values(cluster.workers)) worker.kill()
} else {
  const { connect, startCluster, startEtcd } = await import(${JSON.stringify(import.meta.resolve('#src/index.ts'))})
  const { TAKEN } = process.env
  const endpoints = [(await startEtcd()).endpoint, ...(await startCluster(1)).endpoints]
  const clients = await Promise.all(endpoints.map((endpoint) => connect({ endpoints: endpoint })))
  const revisions = await Promise.all(clients.map(async (client) => (await client.put('a', '')).revision))
  const taken = TAKEN && (await startEtcd({ port: Number(TAKEN) }).then(() => 'shared', (error) => error.message))
  process.send({ endpoints, revisions, taken })
}`

t.test('each worker has its own ports and stores', async (t) => {
  const workbench = new Workbench(t)
  const path = join(workbench.directory(), 'main.mjs')
  writeFileSync(path, PROGRAM)
  const child = workbench.spawn(process.execPath, [path])
  t.equal((await child.exited).code, 0, child.stderr)
  const workers = JSON.parse(child.stdout) as { endpoints: string[] }[]
  t.equal(new Set(workers.flatMap(({ endpoints }) => endpoints)).size, 4)
  matches(t, workers, [{ revisions: [2, 2] }, { revisions: [2, 2], taken: /address already in use/ }])
})
