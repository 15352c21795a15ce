// Kubernetes' traffic on etcd 3.7 and on quorate in turn, with a fresh cluster for each pair of rows. Prints a Markdown
// table; docs/bench.md has the method. Needs a build, Go, and a quiet machine:
//
//   node bench/kubernetes.mjs [--rounds 3] [--only one,three,slow-disk,api-server] [--contender etcd|quorate]
//                             [--seconds 21]
import { execFile, execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { parseArgs, promisify } from 'node:util'
import { CertificateLab } from '#support/net/tls/certificates.js'
import { ApiServer } from '../dist-test/test/ecosystem/kubernetes/api-server.js'
import { waitFor } from '../dist-test/test/support/wait.js'
import { Workbench } from '../dist-test/test/support/workbench.js'
import { missingTool } from '../scripts/tools.mjs'
import { BenchCluster } from './support/bench-cluster.mjs'
import { median } from './support/report.mjs'

const WARMUP_SECONDS = 6
const SAMPLE_MS = 250
const CONFIG_MAPS = '/api/v1/namespaces/default/configmaps'
const API_WRITERS = 32

const SETUPS = {
  one: { title: 'one member', members: 1, rate: 1000 },
  three: { title: 'three members', members: 3, rate: 500 },
  'slow-disk': { title: 'one member, syncs 2 ms slower', members: 1, rate: 1000, syncDelayMs: 2, needs: 'strace' },
  'api-server': { title: 'one member under kube-apiserver', members: 1, needs: 'kube-apiserver' },
}
const COLUMNS = {
  'updates/s': 'rate',
  'CPU per update, us': 'cpuUs',
  'p99 of updates, ms': 'updateP99Ms',
  'p99 to the watch event, ms': 'eventP99Ms',
  'p99 of pages, ms': 'pageP99Ms',
  'MiB per member': 'peakMib',
}

const { values: options } = parseArgs({
  options: {
    rounds: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '21' },
    only: { type: 'string', default: Object.keys(SETUPS).join() },
    contender: { type: 'string', default: 'etcd,quorate' },
  },
})
const seconds = Number(options.seconds)
const setups = options.only.split(',').map((name) => SETUPS[name] ?? refuse(`--only takes ${Object.keys(SETUPS)}`))
const kinds = options.contender.split(',')
if (!kinds.every((kind) => kind === 'etcd' || kind === 'quorate')) refuse('--contender takes etcd or quorate')
for (const need of ['go', 'openssl', kinds.includes('etcd') && 'etcd 3.7', ...setups.map(({ needs }) => needs)]) {
  if (need && missingTool(need) !== undefined) refuse(missingTool(need))
}

const workbench = new Workbench()
const lab = workbench.own(new CertificateLab())
lab.createCa('ca')
for (const name of ['server', 'client']) lab.certificate('ca', name)
const generator = join(workbench.directory(), 'kubernetes-load')
execFileSync('go', ['build', '-o', generator, '.'], {
  cwd: new URL('kubernetes-load', import.meta.url),
  stdio: 'inherit',
})

/** Figures of each round, by row and contender. */
const results = new Map()
for (let round = 0; round < Number(options.rounds); round++)
  for (const setup of setups) for (const kind of kinds) await runSetup(setup, kind)
await workbench.close()

printLine(['load', ...Object.keys(COLUMNS)])
printLine(['---', ...Object.keys(COLUMNS).map(() => '---')])
for (const [row, byKind] of results) {
  const cell = (field) =>
    kinds.map((kind) => median(byKind[kind].map((run) => run[field]))?.toFixed(0) ?? '-').join(' / ')
  printLine([row, ...Object.values(COLUMNS).map(cell)])
}
console.log(`\nFigures: ${kinds.join(' / ')}, medians of ${options.rounds} rounds.`)

async function runSetup({ title, members, rate, syncDelayMs }, kind) {
  const tls = ['--cert-file', `${lab.path('server')}.crt`, '--key-file', `${lab.path('server')}.key`]
  const flags = [...tls, '--quota-backend-bytes=8589934592']
  const cluster = new BenchCluster(kind, { members, flags, ca: lab.text('ca.crt'), syncDelayMs })
  const record = async (row, load) => {
    const figures = await measure(cluster, load)
    console.error(`${title}, ${row}, ${kind}: ${JSON.stringify(figures)}`)
    const byKind = results.get(`${title}, ${row}`) ?? { etcd: [], quorate: [] }
    results.set(`${title}, ${row}`, byKind)
    byKind[kind].push(figures)
  }
  try {
    await cluster.start()
    const urls = cluster.servers.map(({ port }) => `https://127.0.0.1:${port}`)
    if (rate === undefined) return await underApiServer(urls, record)
    await generate(urls, '-create')
    await generate(urls, `-duration=${WARMUP_SECONDS}s`)
    await record(`${rate} updates/s`, () => generate(urls, `-duration=${seconds}s`, `-rate=${rate}`))
    await record('flat out', () => generate(urls, `-duration=${seconds / 2}s`))
  } finally {
    await cluster.close()
  }
}

async function generate(urls, ...flags) {
  const { stdout } = await promisify(execFile)(generator, [`-endpoints=${urls}`, `-ca=${lab.path('ca')}.crt`, ...flags])
  return stdout === '' ? undefined : JSON.parse(stdout)
}

/** Adds the CPU time of all members, and their mean anonymous memory at its peak, to the figures of `load`. */
async function measure(cluster, load) {
  const { servers } = cluster
  let peakMib = 0
  const sample = () => {
    peakMib = Math.max(peakMib, servers.reduce((sum, server) => sum + server.memory().ownMib, 0) / servers.length)
  }
  const timer = setInterval(sample, SAMPLE_MS)
  const before = cluster.cpuSeconds()
  const figures = await load().finally(() => clearInterval(timer))
  return { ...figures, peakMib, cpuUs: ((cluster.cpuSeconds() - before) * 1e6) / figures.updates }
}

/** Each writer replaces a ConfigMap of 4 kB again and again, and one client watches them all. */
async function underApiServer(urls, record) {
  const api = await ApiServer.start(workbench, lab, urls)
  try {
    const send = async (method, path, metadata) => {
      const { code, body } = await api.call(method, path, {
        metadata,
        data: { sent: `${performance.now()}`.padEnd(4000) },
      })
      if (code >= 300) throw new Error(`the API server refused an update: ${JSON.stringify(body)}`)
      return { name: body.metadata.name, resourceVersion: body.metadata.resourceVersion }
    }
    const objects = []
    for (let i = 0; i < API_WRITERS; i++) objects.push(await send('POST', CONFIG_MAPS, { name: `map-${i}` }))
    let delays = []
    const onEvents = (...events) =>
      delays.push(...events.map(({ object }) => performance.now() - Number(object.data.sent)))
    await api.watch(CONFIG_MAPS, objects.at(-1).resourceVersion, { push: onEvents })
    const load = async (loadSeconds) => {
      const [latencies, startedMs] = [[], performance.now()]
      delays = []
      const write = async (_, i) => {
        for (let sentMs; (sentMs = performance.now()) < startedMs + loadSeconds * 1000;) {
          objects[i] = await send('PUT', `${CONFIG_MAPS}/${objects[i].name}`, objects[i])
          latencies.push(performance.now() - sentMs)
        }
      }
      await Promise.all(objects.map(write))
      const rate = (latencies.length * 1000) / (performance.now() - startedMs)
      await waitFor('the last events', () => delays.length >= latencies.length)
      return { updates: latencies.length, rate, updateP99Ms: p99(latencies), eventP99Ms: p99(delays) }
    }
    await load(WARMUP_SECONDS)
    await record('flat out', () => load(seconds / 2))
  } finally {
    await api.stop()
  }
}

function p99(numbers) {
  return numbers.sort((a, b) => a - b)[Math.floor(numbers.length * 0.99)]
}

function printLine(cells) {
  console.log(`| ${cells.join(' | ')} |`)
}

function refuse(text) {
  console.error(text)
  process.exit(1)
}
