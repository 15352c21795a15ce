// The ports of a single member without `address`.
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { createServer } from 'node:net'
import { join } from 'node:path'
import t from 'tap'
import { waitFor } from '../../support/wait.ts'
import { NOT_LINUX, children, scene } from './scene.ts'

const FREE = { address: undefined, peers: undefined, secret: undefined }

const portOf = (dataDir: string): number =>
  Number(/ENDPOINTS='.*:(\d+)'/.exec(readFileSync(join(dataDir, 'quorate/tools.sh'), 'utf8'))![1])

t.test('each new directory gets ports of its own, and an existing one keeps those that it had', async (t) => {
  const { start, dataDirs, ports, warnings } = await scene(t, 3)
  await (await start({ peers: undefined }, 2)).close()
  const members = await Promise.all([0, 1, 2].map((i) => start(FREE, i)))
  for (const [i, { client }] of members.entries()) await client.put('a', String(i))
  const chosen = dataDirs.map(portOf)
  t.equal(new Set([2379, ...chosen]).size, 4)
  t.equal(chosen[2], ports[2])
  await members[0]!.close()
  t.equal((await (await start(FREE)).client.get('a'))?.value, '0')
  t.equal(portOf(dataDirs[0]!), chosen[0])
  t.same(warnings(), [])
})

t.test('if the ports are taken, the member chooses others, and all workers follow', { skip: NOT_LINUX }, async (t) => {
  const { workbench, start, dataDirs } = await scene(t)
  const first = await start(FREE)
  const [owner] = children()
  // Calls that differ in an option have separate child processes.
  const workers = await Promise.all([101, 102].map((maxTxnOps) => start({ ...FREE, maxTxnOps })))
  const leadership = await workers[0]!.client.elect('writer', 'test', { ttl: 300 })
  const maps = await Promise.all(workers.map(({ client }) => client.follow('keys/')))
  const [port, waiting] = [portOf(dataDirs[0]!), children().filter((pid) => pid !== owner)]
  for (const pid of waiting) process.kill(pid, 'SIGSTOP')
  try {
    await first.close()
    await once(workbench.own(createServer((socket) => socket.destroy())).listen(port, '127.0.0.1'), 'listening')
  } finally {
    for (const pid of waiting) process.kill(pid, 'SIGCONT')
  }
  for (const [i, { client }] of workers.entries())
    await waitFor('a write', () => client.put(`keys/${i}`, '', { if: leadership }).catch(() => false))
  await waitFor('the live maps', () => maps.every(({ size }) => size === 2))
  t.not(portOf(dataDirs[0]!), port)
  t.equal(leadership.signal.reason, undefined)
})

t.test('a first start goes on if another program takes the chosen ports first', { skip: NOT_LINUX }, async (t) => {
  const { workbench, start, dataDirs, warnings } = await scene(t)
  // The member reads its keys between choosing the ports and listening, and a pipe holds it there.
  const [path, keys] = [join(workbench.directory(), 'keys'), `first: ${Buffer.alloc(32, 1).toString('base64')}\n`]
  execFileSync('mkfifo', [path])
  const started = start({ ...FREE, quorateEncryptionKeys: path })
  const pipe = await open(path, 'w')
  const port = portOf(dataDirs[0]!)
  await once(workbench.own(createServer()).listen(port + 1, '127.0.0.1'), 'listening')
  rmSync(path)
  writeFileSync(path, keys, { mode: 0o600 })
  await pipe.writeFile(keys).finally(() => pipe.close())
  await (await started).client.put('a', '1')
  t.not(portOf(dataDirs[0]!), port)
  t.match(warnings().join(), /is started again .*address already in use/)
})
