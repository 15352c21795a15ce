// Cost of a continuous backup. Measures an archiver and its server for a minute at a rate of a million events per day.
// Then restores a million keys (32 bytes, values of 256) and the events of that day to a snapshot file and to a data
// directory, starts etcd 3.7 and this server on both, and checks that every key is there. Run after a build, on a quiet
// machine:
//
//   node bench/backup.mjs [--keys 1000000] [--events 1000000] [--day-sample 60] [--archive DIR]
//                         [--node-flags FLAGS] [--json FILE]
//
// `--archive` restores from an existing archive; `--node-flags` are for the restores; `--day-sample 0` leaves the
// archiver out.
import { mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { cpus, tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { Child } from '../dist-test/test/support/child.js'
import { waitFor } from '../dist-test/test/support/wait.js'
import { findTool } from '../scripts/tools.mjs'
import { BenchServer } from './support/bench-server.mjs'
import { sized } from './support/brief.mjs'
import { makeArchive } from './support/made-archive.mjs'
import { cpuSecondsOf, measured } from './support/measured-child.mjs'
import { RawClient } from './support/raw-client.mjs'
import { SteadyWriter } from './support/steady-writer.mjs'

const { values: options } = parseArgs({
  options: {
    keys: { type: 'string', default: sized('1000000', '1000') },
    events: { type: 'string', default: sized('1000000', '1000') },
    'day-sample': { type: 'string', default: sized('60', '0.1') },
    archive: { type: 'string' },
    'node-flags': { type: 'string', default: '' },
    json: { type: 'string' },
  },
})
const KEYS = Number(options.keys)
const EVENTS = Number(options.events)
const DAY_SECONDS = 86_400
const DAY_SAMPLE_SECONDS = Number(options['day-sample'])
/** Warm-up, and time for the first full snapshot. */
const SETTLE_MS = sized(15_000, 0)
const QUOTA = '--quota-backend-bytes=8000000000'

const program = join(dirname(fileURLToPath(import.meta.url)), '../bin/quorate.js')
const nodeFlags = options['node-flags'].split(' ').filter((flag) => flag !== '')
const directory = mkdtempSync(join(tmpdir(), 'quorate-bench-backup-'))
process.once('exit', () => rmSync(directory, { recursive: true, force: true }))

const perItem = (bytes, items) => Math.round(bytes / items)

/** Resolves when the archiver has written its first full snapshot. */
const startArchiver = async (server, archive) => {
  const endpoint = `127.0.0.1:${server.port}`
  const flags = ['--endpoints', endpoint, '--to', archive]
  const archiver = new Child(process.execPath, [program, 'backup', 'run', ...flags])
  const isSaved = () => archiver.stderr.includes('saved a full snapshot')
  await waitFor('full snapshot', () => isSaved() || !archiver.running, { timeoutMs: 600_000, intervalMs: 50 })
  if (!archiver.running) throw new Error(archiver.stderr)
  return archiver
}

/**
 * CPU seconds of a day with a million events: of the server without an archiver, of the server with one, and of the
 * archiver.
 */
const dayOfEvents = async () => {
  const server = new BenchServer('quorate')
  let archiver
  let writer
  const spent = async (cpuSeconds) => {
    await delay(SETTLE_MS)
    const before = cpuSeconds()
    await delay(DAY_SAMPLE_SECONDS * 1000)
    return cpuSeconds().map((now, i) => Math.round(((now - before[i]) / DAY_SAMPLE_SECONDS) * DAY_SECONDS))
  }
  try {
    await server.start()
    writer = new SteadyWriter([await RawClient.open(server.target)], 1e6 / DAY_SECONDS)
    const [alone] = await spent(() => [server.cpuSeconds()])
    archiver = await startArchiver(server, join(directory, 'day'))
    const [archived, archiverCpu] = await spent(() => [server.cpuSeconds(), cpuSecondsOf(archiver.pid)])
    return { server: alone, archivedServer: archived, archiver: archiverCpu }
  } finally {
    writer?.close()
    await archiver?.kill()
    await server.close()
  }
}

/** Starts a server on a restored directory and counts the keys. */
const serve = async (kind, restore) => {
  const server = new BenchServer(kind, { flags: [QUOTA] })
  try {
    const cluster = await server.member()
    const flags = [`--data-dir=${server.dataDir}`, `--initial-cluster=${cluster}`]
    const restored = await restore([...flags, `--initial-advertise-peer-urls=${cluster.replace(/^.*?=/, '')}`])
    const started = await server.start(cluster)
    const count = ['get', '', '--from-key', '--count-only', '-w', 'fields', `--endpoints=127.0.0.1:${server.port}`]
    const { stdout } = await measured(findTool('etcdctl', '3.7'), count)
    if (!stdout.includes(`"Count" : ${KEYS}\n`)) throw new Error(`${kind} has other keys: ${stdout}`)
    return { ...restored, startSeconds: Number((started / 1000).toFixed(1)) }
  } finally {
    await server.close()
  }
}

const told = (name, value) => {
  console.error(name, value)
  return value
}
const day = DAY_SAMPLE_SECONDS > 0 ? told('a day', await dayOfEvents()) : undefined
const archive = options.archive ?? join(directory, 'archive')
if (options.archive === undefined) await makeArchive(archive, KEYS, EVENTS)
const sizeOf = (ending) => {
  const names = readdirSync(archive).filter((name) => name.endsWith(ending))
  return names.reduce((sum, name) => sum + statSync(join(archive, name)).size, 0)
}
const sizes = { full: sizeOf('.db'), logs: sizeOf('.events') }

const restore = (...flags) =>
  measured(process.execPath, [...nodeFlags, program, 'backup', 'restore', '--from', archive, ...flags])
const file = join(directory, 'restored.db')
const toFile = told('to a file', await restore(`--output=${file}`))
const status = told('status', await measured(process.execPath, [program, 'snapshot', 'status', file, '-w', 'json']))
const theirs = await measured(findTool('etcdutl', '3.7'), ['snapshot', 'status', file, '-w', 'json'])
if (JSON.parse(theirs.stdout).revision !== JSON.parse(status.stdout).revision) throw new Error('etcdutl disagrees')
const toDirectory = told('to a directory', await serve('quorate', (flags) => restore(...flags)))
const byEtcd = told(
  'by etcd',
  await serve('etcd', (flags) => measured(findTool('etcdutl', '3.7'), ['snapshot', 'restore', file, ...flags])),
)

const took = ({ seconds, cpuSeconds, peakMib }) => `${seconds} s, ${cpuSeconds} s of CPU, ${peakMib} MiB at most`
const rows = [
  ...(day === undefined
    ? []
    : [
        ['a million events in a day: CPU of the archiver', `${day.archiver} s`],
        ['... of the server, and without an archiver', `${day.archivedServer} s, ${day.server} s`],
      ]),
  ['bytes of a key in the full snapshot, of an event', `${perItem(sizes.full, KEYS)}, ${perItem(sizes.logs, EVENTS)}`],
  ['restore to a snapshot file', took(toFile)],
  ['restore to a data directory', took(toDirectory)],
  ['`snapshot status` of the file', took(status)],
  ['quorate starts from the data directory', `${toDirectory.startSeconds} s`],
  ['etcd 3.7 starts from the file, after its own restore', `${byEtcd.startSeconds} s`],
]
console.log(
  `${KEYS} keys, ${EVENTS} events, Node.js ${process.version}, ${cpus().length} x ${cpus()[0].model.trim()}\n`,
)
console.log('| | |\n| --- | --- |')
for (const row of rows) console.log(`| ${row.join(' | ')} |`)
if (options.json !== undefined) {
  const result = { keys: KEYS, events: EVENTS, day, sizes, toFile, toDirectory, status, byEtcd }
  writeFileSync(options.json, `${JSON.stringify(result, null, 2)}\n`)
}
