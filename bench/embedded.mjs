// Cost of embedding a server in a program, as medians. Run after a build:
//
//   node bench/embedded.mjs [--runs 20] [--package DIRECTORY]
//
// Each run starts a process and measures the time until the first put after `startEtcd()` succeeds, once without a
// compile cache and once with it. It then measures a second start in the same process, a cluster of three, and a second
// each of puts and gets.
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { sized } from './support/brief.mjs'

const { values: options } = parseArgs({
  options: {
    runs: { type: 'string', default: sized('20', '1') },
    package: { type: 'string', default: join(import.meta.dirname, '..') },
  },
})
const RUNS = Number(options.runs)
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
import('./bundle/index.js').then(async ({ startEtcd, startCluster }) => {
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
  await etcd.close()
  console.log(JSON.stringify(results))
})`

const home = mkdtempSync(join(tmpdir(), 'quorate-bench-'))

const run = (script, cache) => {
  mkdirSync(cache, { recursive: true })
  const { stdout, stderr, status } = spawnSync(process.execPath, ['-e', script], {
    cwd: options.package,
    env: { ...process.env, XDG_CACHE_HOME: cache },
    encoding: 'utf8',
  })
  if (status !== 0) throw new Error(stderr)
  return JSON.parse(stdout)
}

/** Alternate, so that other work on the machine affects all of them. */
const results = { nothing: [], first: [], later: [] }
run(PROGRAM, join(home, 'later'))
for (let i = 0; i < RUNS; i++) {
  results.nothing.push(run(NOTHING, home))
  results.first.push(run(PROGRAM, join(home, `first-${i}`)))
  results.later.push(run(PROGRAM, join(home, 'later')))
}
rmSync(home, { recursive: true })

const median = (of, name) => Math.round(results[of].map((result) => result[name]).sort((a, b) => a - b)[RUNS >> 1])
const times = (of) => `${median(of, 'wall')} ms, ${median(of, 'cpu')} ms of CPU`
console.log(`| | Node.js ${process.version} |
| --- | --- |
| a process that does nothing | ${times('nothing')} |
| start of the process to the first put, nothing kept | ${times('first')} |
| ... any later process | ${times('later')} |
| \`startEtcd()\` to the first put, in the same process again | ${median('later', 'again')} ms |
| \`startCluster(3)\` to the first put | ${median('later', 'cluster')} ms |
| resident memory with one idle member | ${median('later', 'idleMib')} MiB |
| puts of 256 bytes, gets per second, 100 callers | ${median('later', 'puts')}, ${median('later', 'gets')} |`)
