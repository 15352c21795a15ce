// Cost of a continuous backup. Measures an archiver and its server for a minute at a rate of a million events per day.
// Then restores a million keys (32 bytes, values of 256) and the events of that day to a snapshot file and to a data
// directory, starts etcd 3.7 and this server on both, and checks that every key is there. Run on a quiet
// machine:
//
//   npm run bench -- backup [--keys 1000000] [--events 1000000] [--day-sample 60] [--archive DIR]
//                           [--node-flags FLAGS] [--record FILE]
//
// `--archive` restores from an existing archive; `--node-flags` are for the restores; `--day-sample 0` leaves the
// archiver out.
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { Child } from '../test/support/child.ts'
import { PACKAGE } from '../test/support/program.ts'
import { waitFor } from '../test/support/wait.ts'
import { Workbench } from '../test/support/workbench.ts'
import { findTool } from '../scripts/tools.mjs'
import { BenchServer } from './support/bench-server.mjs'
import { sized } from './support/brief.mjs'
import { makeArchive } from './support/made-archive.mjs'
import { cpuSecondsOf, measured } from './support/measured-child.mjs'
import { readOptions, wordsOf } from './support/options.mjs'
import { RawClient } from './support/raw-client.mjs'
import { compare } from './support/rounds.mjs'
import { SteadyWriter } from './support/steady-writer.mjs'

const options = readOptions({
  keys: sized(1000000, 1000),
  events: sized(1000000, 1000),
  'day-sample': sized(60, 0.1),
  archive: undefined,
  'node-flags': '',
})
const KEYS = options.keys
const EVENTS = options.events
const DAY_SECONDS = 86_400
const DAY_SAMPLE_SECONDS = options['day-sample']
/** Warm-up, and time for the first full snapshot. */
const SETTLE_MS = sized(15_000, 0)
const QUOTA = '--quota-backend-bytes=8000000000'

const program = PACKAGE[1]
const nodeFlags = wordsOf(options['node-flags'])
const directory = new Workbench().directory()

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
    return { 'the server alone': alone, 'the server with an archiver': archived, 'the archiver': archiverCpu }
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

async function restores() {
  const archive = options.archive ?? join(directory, 'archive')
  if (options.archive === undefined) await makeArchive(archive, KEYS, EVENTS)
  const sizeOf = (ending) => {
    const names = readdirSync(archive).filter((name) => name.endsWith(ending))
    return names.reduce((sum, name) => sum + statSync(join(archive, name)).size, 0)
  }
  const restore = (...flags) =>
    measured(process.execPath, [...nodeFlags, program, 'backup', 'restore', '--from', archive, ...flags])
  const file = join(directory, 'restored.db')
  const toFile = await restore(`--output=${file}`)
  const status = await measured(process.execPath, [program, 'snapshot', 'status', file, '-w', 'json'])
  const theirs = await measured(findTool('etcdutl', '3.7'), ['snapshot', 'status', file, '-w', 'json'])
  if (JSON.parse(theirs.stdout).revision !== JSON.parse(status.stdout).revision) throw new Error('etcdutl disagrees')
  const toDirectory = await serve('quorate', (flags) => restore(...flags))
  const byEtcd = await serve('etcd', (flags) =>
    measured(findTool('etcdutl', '3.7'), ['snapshot', 'restore', file, ...flags]),
  )
  const took = ({ seconds, cpuSeconds, peakMib }) => [seconds, cpuSeconds, peakMib]
  return {
    'bytes of a key in the full snapshot / of an event': [sizeOf('.db') / KEYS, sizeOf('.events') / EVENTS],
    'restore to a snapshot file, s / CPU s / peak MiB': took(toFile),
    '... to a data directory': took(toDirectory),
    '... `snapshot status` of the file': took(status),
    'quorate starts from the data directory, s': toDirectory.startSeconds,
    'etcd 3.7 starts from the file, after its own restore, s': byEtcd.startSeconds,
  }
}

const setups = [{ title: `${KEYS} keys, ${EVENTS} events`, run: restores }]
if (DAY_SAMPLE_SECONDS > 0) setups.unshift({ title: 'CPU seconds for a million events in a day', run: dayOfEvents })
await compare({ ...options, contenders: ['quorate'], setups, measure: ({ run }) => run() })
