// End-to-end bench: loads real etcd and this server in alternation on the same disk and prints both figures and their
// ratio.
//
//   npm run bench -- [--rounds 5] [--seconds 2] [--warmup SECONDS] [--only put] [--contender quorate] [--members 3]
//                    [--json FILE] [--list]
//
// Each round starts a fresh server of each contender for every group of rows, one after the other. It warms the server
// up with the load of one row, by default for 6 s per member (`--warmup`), and lets it rest for two: code that is
// compiled at run time is slower in its first seconds, and servers run for weeks. Each row starts with a second of
// unmeasured load, or four per member for the load of a single client, and one more after the metrics were read.
// Figures are medians of the rounds: responses (or events) per second; CPU is user and system time of the server per
// answer; peak memory is that of the row; loop is the delay of our event loop, and the line below the table has that of
// all rows together; load is the share of the load generator (this process) in all CPU time: near one half it limits
// the figures. A "!" marks rows below their target.
//
//   --only "a|b"       only rows whose names contain one of the words
//   --cold             measures the start and first writes of fresh servers (support/cold.mjs), with one and three
//                      members unless `--members` is given
//   --proxy            compares the two `grpc-proxy` commands in front of etcd 3.7 (support/proxy-rows.mjs)
//   --through-proxy    loads each contender through its own `grpc-proxy`; CPU and memory are those of the proxies
//   --node-flags=F     Node.js flags for our server, for example "--max-semi-space-size=32"
//   --server-flags=F   our server's own flags, for example "--backend-batch-interval=500ms"
import { writeFileSync } from 'node:fs'
import { cpus } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { missingTool } from '../scripts/tools.mjs'
import { BenchCluster } from './support/bench-cluster.mjs'
import { sized } from './support/brief.mjs'
import { printCold, runCold } from './support/cold.mjs'
import { makeCertificate } from './support/certificate.mjs'
import { compareProxies } from './support/proxy-rows.mjs'
import { printTable, tableOf, wholeLoopDelay } from './support/report.mjs'
import { clusterGroups, singleGroups } from './support/rows.mjs'

const REST_MS = 2000
/** Seconds of load before a row is measured. */
const LEAD_SECONDS = 1

const { values: options } = parseArgs({
  options: {
    rounds: { type: 'string', default: sized('5', '1') },
    seconds: { type: 'string', default: sized('2', '0.05') },
    warmup: { type: 'string' },
    only: { type: 'string', default: '' },
    contender: { type: 'string' },
    members: { type: 'string' },
    json: { type: 'string' },
    'node-flags': { type: 'string' },
    'server-flags': { type: 'string' },
    list: { type: 'boolean', default: false },
    proxy: { type: 'boolean', default: false },
    'through-proxy': { type: 'boolean', default: false },
    cold: { type: 'boolean', default: false },
  },
})
const rounds = Number(options.rounds)
const seconds = Number(options.seconds)
const members = Number(options.members ?? 1)
const warmupSeconds = Number(options.warmup ?? sized(6 * members, 0))
const words = options.only.split('|')
const nodeFlags = wordsOf(options['node-flags'])
const serverFlags = wordsOf(options['server-flags'])
const contenders = options.contender === undefined ? sized(['etcd', 'quorate'], ['quorate']) : [options.contender]
if (!contenders.every((name) => ['etcd', 'quorate'].includes(name))) fail(`--contender is etcd or quorate`)
if (![1, 3, 5, 7].includes(members)) fail('--members is 1, 3, 5 or 7')
if (options.proxy) process.exit(await compareProxies({ contenders, rounds, seconds, words }))
if (options.cold) {
  const missing = contenders.includes('etcd') ? missingTool('etcd 3.7') : undefined
  if (missing !== undefined) fail(missing)
  await runColdRounds(options.members === undefined ? [1, 3] : [members])
  process.exit(0)
}

const groups = (members === 1 ? singleGroups(options.list ? {} : makeCertificate()) : clusterGroups())
  .map((group) => ({
    ...group,
    warming: group.rows.find(({ name }) => name === (group.warmedBy ?? group.rows[0].name)),
    rows: group.rows.filter(({ name }) => words.some((word) => name.includes(word))),
  }))
  .filter(({ rows, tls }) => rows.length > 0 && !(options['through-proxy'] && tls !== undefined))
const rows = groups.flatMap((group) => group.rows)
if (options.list) {
  for (const { name, target } of rows) console.log(`${name}${target > 0 ? `  (goal ${target})` : ''}`)
  process.exit(0)
}
if (rows.length === 0) fail(`no row is called so; --list names them`)
const missing = contenders.includes('etcd') ? missingTool('etcd 3.7') : undefined
if (missing !== undefined) fail(missing)

const results = []
const failures = new Set()
const startedMs = performance.now()
let underWay = ''
process.on('uncaughtExceptionMonitor', () => console.error(`while measuring: ${underWay}`))
for (let round = 0; round < rounds; round++) {
  for (const group of groups) for (const contender of contenders) await runGroup(group, contender, round)
  const minutes = ((performance.now() - startedMs) / 60_000).toFixed(1)
  console.error(`round ${round + 1} of ${rounds}, ${minutes} min`)
}
const table = tableOf(rows, results)
const machine = `${cpus().length} x ${cpus()[0]?.model}, Node.js ${process.version}`
const minutes = ((performance.now() - startedMs) / 60_000).toFixed(1)
const who = members === 1 ? '' : `, ${members} members`
console.log(`${rounds} rounds of ${seconds} s${who}, ${machine}, ${minutes} min; etcd / quorate`)
printTable(table)
const loop = wholeLoopDelay(results)
if (loop.samples > 0)
  console.log(
    `our event loop, all rows: p99 ${loop.p99Ms.toFixed(1)} ms, p99.9 ${loop.p999Ms.toFixed(1)} ms late (${loop.samples} samples)`,
  )
for (const text of failures) console.log(`not measured: ${text}`)
if (options.json !== undefined) {
  writeFileSync(
    options.json,
    JSON.stringify({ machine, members, rounds, seconds, table, loop, results, failures: [...failures] }, null, 2),
  )
}
process.exit(failures.size === 0 ? 0 : 1)

async function runColdRounds(sizes) {
  console.log(`${rounds} rounds, ${cpus().length} x ${cpus()[0]?.model}, Node.js ${process.version}; etcd / quorate`)
  for (const size of sizes) {
    const results = Object.fromEntries(contenders.map((name) => [name, []]))
    for (let round = 0; round < rounds; round++) {
      for (const name of contenders) {
        const flags = name === 'quorate' ? serverFlags : []
        results[name].push(await runCold(name, { members: size, nodeFlags, flags }))
      }
    }
    printCold(size, results)
  }
}

/** Rows that fail are listed at the end. */
async function runGroup(group, contender, round) {
  if (group.tls?.missing !== undefined) {
    failures.add(`${group.name}: ${group.tls.missing}`)
    return
  }
  const own = contender === 'quorate' ? serverFlags : []
  const cluster = new BenchCluster(contender, {
    ...group.tls,
    proxy: options['through-proxy'],
    members,
    nodeFlags,
    flags: [...(group.tls?.flags ?? []), ...own],
  })
  try {
    try {
      await cluster.start()
    } catch (error) {
      failures.add(`${group.name}, ${contender}: ${error.message}`)
      return
    }
    await group.prepare?.((await cluster.targets())[0])
    if (group.restart) {
      await cluster.stop()
      await cluster.start()
    }
    try {
      if (warmupSeconds > 0) await warmUp(group.warming, cluster, contender)
    } catch (error) {
      failures.add(`warm-up of ${group.name}, ${contender}: ${error.message}`)
      return
    }
    for (const row of group.rows) {
      try {
        await runRow(row, cluster, contender, round)
      } catch (error) {
        failures.add(`${row.name}, ${contender}: ${error.message}`)
      }
    }
  } finally {
    await cluster.close()
  }
}

async function warmUp(row, cluster, contender) {
  underWay = `${row.name}, ${contender}, warm-up`
  await row.run({ targets: await cluster.targets(row.place), seconds: 0, warmupSeconds })
  // Wait until the work caused by the load (commits, compactions, garbage collections) is done, so that it does not
  // count for the next row.
  await delay(REST_MS)
}

async function runRow(row, cluster, contender, round) {
  underWay = `${row.name}, ${contender}, round ${round + 1}`
  const targets = await cluster.targets(row.place)
  const run = await row.run({
    targets,
    seconds,
    warmupSeconds: Math.min(warmupSeconds, row.leadSeconds === undefined ? LEAD_SECONDS : row.leadSeconds * members),
    probe: cluster.probe(),
  })
  if (run.errors > 0) throw new Error(`${run.errors} calls failed`)
  if (run.calls === 0) throw new Error('nothing was answered')
  results.push({
    row: row.name,
    contender,
    round,
    ...run,
    cpuUsPerCall: (run.serverCpuSeconds * 1e6) / run.calls,
    loadShare: run.loadCpuSeconds / (run.loadCpuSeconds + run.serverCpuSeconds),
  })
}

function wordsOf(text = '') {
  return text.split(' ').filter((word) => word !== '')
}

function fail(text) {
  console.error(text)
  process.exit(1)
}
