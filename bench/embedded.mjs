// Cost of embedding a server in a program, as medians:
//
//   npm run bench -- embedded [--rounds 20] [--package DIRECTORY]
//
// Each run starts a process and measures the time until the first put after `startEtcd()` succeeds, once without a
// compile cache and once with it. It then measures a second start in the same process, a cluster of three, and a second
// each of puts and gets. Last, a client overwrites keys with `ttl` over gRPC; that figure includes the server's time.
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { Workbench } from '../test/support/workbench.ts'
import { sized } from './support/brief.mjs'
import { readOptions } from './support/options.mjs'
import { compare } from './support/rounds.mjs'

const options = readOptions({
  rounds: sized(20, 1),
  package: join(import.meta.dirname, '..'),
})
const USED = `
const used = () => {
  const { user, system } = process.cpuUsage()
  return { cpu: (user + system) / 1000, wall: performance.now() }
}
`
const NOTHING = `${USED} console.log(JSON.stringify(used()))`
const PROGRAM = `${USED}
const firstPut = async (start) => {
  const etcd = await start()
  await etcd.client.put('a', 'b')
  return etcd
}
/** Calls per second of 100 concurrent callers. */
const perSecond = async (call) => {
  const from = performance.now()
  let calls = 0
  await Promise.all(Array.from({ length: 100 }, async (_, i) => {
    for (; performance.now() < from + ${sized(1000, 10)}; calls++) await call('key ' + i)
  }))
  return (calls * 1000) / (performance.now() - from)
}
/** CPU microseconds per overwrite. The close waits for the revocations in the background. */
const overwriteUs = async (connect, etcd, keys, hasRival) => {
  const client = await connect({ endpoints: etcd.endpoint })
  const callers = Math.min(keys, 100)
  const write = (count) => Promise.all(Array.from({ length: callers }, async (_, first) => {
    for (let i = first; i < count; i += callers) {
      await client.put('ttl ' + (i % keys), 'x', { ttl: 3600 })
      if (hasRival && i % 100 === 0) await etcd.client.put('rival', 'x')
    }
  }))
  await write(${sized(2000, 100)})
  const from = used().cpu
  await write(${sized(2000, 100)})
  await client.close()
  return ((used().cpu - from) * 1000) / ${sized(2000, 100)}
}
import('./bundle/index.js').then(async ({ connect, startEtcd, startCluster }) => {
  const results = {}
  const etcd = await firstPut(startEtcd)
  Object.assign(results, used())
  await new Promise((resolve) => setTimeout(resolve, ${sized(1000, 0)}))
  results.idleMib = process.memoryUsage.rss() / 2 ** 20
  const members = []
  for (const [name, start] of [['again', startEtcd], ['again', startEtcd], ['cluster', () => startCluster(3)]]) {
    const from = performance.now()
    members.push(await firstPut(start))
    results[name] = performance.now() - from
  }
  await Promise.all(members.map((member) => member.close()))
  results.puts = await perSecond((key) => etcd.client.put(key, 'x'.repeat(256)))
  results.gets = await perSecond((key) => etcd.client.get(key))
  if (process.argv.includes('overwrites')) {
    results.overwrites = []
    for (const hasRival of [false, true])
      for (const keys of [1, ${sized(2000, 100)}]) results.overwrites.push(await overwriteUs(connect, etcd, keys, hasRival))
  }
  await etcd.close()
  console.log(JSON.stringify(results))
})`

const workbench = new Workbench()

const run = (script, cache, ...parts) => {
  const { stdout, stderr, status } = spawnSync(process.execPath, ['-e', script, ...parts], {
    cwd: options.package,
    env: { ...process.env, XDG_CACHE_HOME: cache },
    encoding: 'utf8',
  })
  if (status !== 0) throw new Error(stderr)
  return JSON.parse(stdout)
}

const cache = workbench.directory()
run(PROGRAM, cache)
const measure = () => {
  const [nothing, first] = [run(NOTHING, cache), run(PROGRAM, workbench.directory())]
  const later = run(PROGRAM, cache, 'overwrites')
  return {
    'a process that does nothing, ms / CPU ms': [nothing.wall, nothing.cpu],
    'start of the process to the first put, nothing kept': [first.wall, first.cpu],
    '... any later process': [later.wall, later.cpu],
    '`startEtcd()` to the first put, in the same process again, ms': later.again,
    '`startCluster(3)` to the first put, ms': later.cluster,
    'resident memory with one idle member, MiB': later.idleMib,
    'puts of 256 bytes / gets per second, 100 callers': [later.puts, later.gets],
    'overwrite with `ttl`, CPU µs: 1 key / 2,000 keys and 100 callers': later.overwrites.slice(0, 2),
    '... if another client writes once per 100 overwrites': later.overwrites.slice(2),
  }
}
await compare({ ...options, contenders: ['quorate'], setups: [{ title: 'Embedded' }], measure })
