// Puts, reads, watches and renewals at full speed, on etcd and quorate in turn.
//
//   npm run bench -- [--rounds 5] [--seconds 2] [--warmup SECONDS] [--only put] [--contender quorate] [--members 3]
//                    [--json FILE] [--list]
//
// Each round starts a fresh server of each contender for every group of rows, one after the other. It warms the server
// up with the load of one row, by default for 6 s per member (`--warmup`), and lets it rest for two: code that is
// compiled at run time is slower in its first seconds, and servers run for weeks. Each row starts with a second of
// unmeasured load, or four per member for the load of a single client, and one more after the metrics were read.
// Figures are medians of the rounds: responses (or events) per second; CPU is user and system time of the server per
// answer; peak memory is that of the row; loop is the delay of our event loop; load is the share of the load generator
// (this process) in all CPU time: near one half it limits the figures. A "!" marks rows below their target.
//
//   --only "a|b"       only rows whose names contain one of the words
//   --cold             measures the start and first writes of fresh servers (support/cold.mjs), with one and three
//                      members unless `--members` is given
//   --proxy            compares the two `grpc-proxy` commands in front of etcd 3.7 (support/proxy-rows.mjs)
//   --through-proxy    loads each contender through its own `grpc-proxy`; CPU and memory are those of the proxies
//   --node-flags=F     Node.js flags for our server, for example "--max-semi-space-size=32"
//   --server-flags=F   our server's own flags, for example "--backend-batch-interval=500ms"
import { writeFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { CertificateLab } from '#support/net/tls/certificates.ts'
import { Workbench } from '../test/support/workbench.ts'
import { BenchCluster } from './support/bench-cluster.mjs'
import { sized } from './support/brief.mjs'
import { runCold } from './support/cold.mjs'
import { choices, needTools, readOptions, refuse, wordsOf } from './support/options.mjs'
import { PROXY_ROWS, runProxyRow } from './support/proxy-rows.mjs'
import { MACHINE, column, compare, median, textOf } from './support/rounds.mjs'
import { clusterGroups, singleGroups } from './support/rows.mjs'

const REST_MS = 2000
/** Seconds of load before a row is measured. */
const LEAD_SECONDS = 1

const options = readOptions({
  rounds: sized(5, 1),
  seconds: sized(2, 0.05),
  warmup: undefined,
  only: '',
  contender: sized('etcd,quorate', 'quorate'),
  members: undefined,
  json: undefined,
  'node-flags': '',
  'server-flags': '',
  list: false,
  proxy: false,
  'through-proxy': false,
  cold: false,
})
const { rounds, seconds } = options
const members = Number(options.members ?? 1)
const warmupSeconds = Number(options.warmup ?? sized(6 * members, 0))
const isChosen = ({ title }) => options.only.split('|').some((word) => title.includes(word))
const nodeFlags = wordsOf(options['node-flags'])
const flagsOf = (contender) => (contender === 'quorate' ? wordsOf(options['server-flags']) : [])
const contenders = choices(options, 'contender', ['etcd', 'quorate']).sort()
if (![1, 3, 5, 7].includes(members)) refuse('--members is 1, 3, 5 or 7')

const COLUMNS = {
  'calls/s': column('rate'),
  ratio: ({ title, sides }) => {
    const [theirs, ours] = sides.map((side) => median(side.map(({ rate }) => rate)))
    const target = rows.find((row) => row.title === title)?.target
    return theirs && ours ? `${textOf(ours / theirs)}${ours / theirs < target ? ' !' : ''}` : '-'
  },
  'p50, ms': column('p50Ms'),
  'p99, ms': column('p99Ms'),
  'CPU per call, µs': column('cpuUsPerCall'),
  'peak MiB': column('peakMib'),
  'loop p99.9, ms': column('loopP999Ms'),
  'longest loop, ms': column('loopMaxMs'),
  load: column('loadShare'),
  spread: ({ sides }) => sides.map((side) => spreadOf(side.map(({ rate }) => rate))).join(' / '),
}

const plan = options.proxy ? proxyPlan() : options.cold ? coldPlan() : loadPlan()
const rows = plan.setups.flatMap((setup) => setup.rows ?? setup)
if (options.list) {
  for (const { title, target } of rows) console.log(`${title}${target > 0 ? `  (goal ${target})` : ''}`)
  process.exit(0)
}
if (rows.length === 0) refuse(`no row is called so; --list names them`)
needTools((options.proxy || contenders.includes('etcd')) && 'etcd 3.7')
const results = (await compare({ ...options, contenders, ...plan })).results()
if (options.json !== undefined)
  writeFileSync(
    options.json,
    JSON.stringify({ machine: MACHINE, members, rounds, seconds, contenders, results }, null, 2),
  )
process.exit()

function proxyPlan() {
  return { setups: PROXY_ROWS.filter(isChosen), measure: (row, contender) => runProxyRow(row, contender, seconds) }
}

function coldPlan() {
  const sizes = options.members === undefined ? [1, 3] : [members]
  return {
    setups: sizes.map((members) => ({ title: `A fresh cluster of ${members}`, members })),
    measure: ({ members }, contender) => runCold(contender, { members, nodeFlags, flags: flagsOf(contender) }),
  }
}

/** The first row of a group that is not recorded starts the group's cluster. */
function loadPlan() {
  const workbench = new Workbench()
  let started
  const close = () => {
    started = undefined
    return workbench.close()
  }
  const setups = (members === 1 ? singleGroups() : clusterGroups())
    .filter(({ hasTls }) => !(hasTls && options['through-proxy']))
    .map((group) => ({ rows: group.rows.filter(isChosen).map((row) => ({ ...row, group })), close }))
  const measure = async (row, contender) => runRow(row, await (started ??= startGroup(row.group, contender, workbench)))
  return { setups, measure, columns: COLUMNS }
}

async function startGroup(group, contender, workbench) {
  const settings = { proxy: options['through-proxy'], members, nodeFlags, flags: flagsOf(contender) }
  if (group.hasTls) {
    const lab = new CertificateLab()
    process.once('exit', () => lab.close())
    lab.createCa('ca')
    lab.certificate('ca', 'server')
    settings.ca = lab.text('ca.crt')
    settings.flags.push(`--cert-file=${lab.path('server.crt')}`, `--key-file=${lab.path('server.key')}`)
  }
  const cluster = workbench.own(new BenchCluster(contender, settings))
  await cluster.start()
  await group.prepare?.((await cluster.targets())[0])
  if (group.restart) {
    await cluster.stop()
    await cluster.start()
  }
  if (warmupSeconds === 0) return cluster
  const row = group.rows.find(({ title }) => title === group.warmedBy) ?? group.rows[0]
  await row.run({ targets: await cluster.targets(row.place), seconds: 0, warmupSeconds })
  // Wait until the work caused by the load (commits, compactions, garbage collections) is done, so that it does not
  // count for the next row.
  await delay(REST_MS)
  return cluster
}

async function runRow(row, cluster) {
  const run = await row.run({
    targets: await cluster.targets(row.place),
    seconds,
    warmupSeconds: Math.min(warmupSeconds, row.leadSeconds === undefined ? LEAD_SECONDS : row.leadSeconds * members),
    probe: cluster.probe(),
  })
  if (run.errors > 0) throw new Error(`${run.errors} calls failed`)
  if (run.calls === 0) throw new Error('nothing was answered')
  return {
    ...run,
    cpuUsPerCall: (run.serverCpuSeconds * 1e6) / run.calls,
    loadShare: run.loadCpuSeconds / (run.loadCpuSeconds + run.serverCpuSeconds),
  }
}

function spreadOf(rates) {
  return rates.length < 2 ? '-' : textOf((Math.max(...rates) - Math.min(...rates)) / median(rates))
}
