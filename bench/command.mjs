// Time of commands as whole processes, beside etcd's tools and an empty Node.js program. Run on Linux:
//
//   npm run bench -- command [--rounds 50] [--executable PATH]
//
// `get`, `snapshot restore` and `make-mirror` each have a small and a large input; large ones get at most three rounds.
// `--executable` adds the file of an unpacked archive. The programs take turns against one member. CPU time comes in
// steps of 10 ms. "no cache" is a user without a cache directory for compiled code.
import { spawnSync } from 'node:child_process'
import { readFileSync, rmSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { cleanEnvironment } from '../test/support/child.ts'
import { GrpcClient } from '../test/support/grpc-client.ts'
import { PACKAGE } from '../test/support/program.ts'
import { Workbench } from '../test/support/workbench.ts'
import { findTool } from '../scripts/tools.mjs'
import { sized } from './support/brief.mjs'
import { cpuSecondsOf } from './support/measured-child.mjs'
import { readOptions } from './support/options.mjs'
import { compare, textOf } from './support/rounds.mjs'

const TICK_MS = 10
const POLL_MS = 10
const VALUE = 'v'.repeat(256)
const PUTS_PER_TXN = 100
const STORED_KEYS = sized(100_000, 200)
/** A tenth of the keys, since etcdctl mirrors them one by one. */
const MIRRORED_KEYS = STORED_KEYS / 10
const options = readOptions({ rounds: sized(50, 1), executable: process.env.TEST_EXECUTABLE })

/** CPU time of the children that have ended. */
function childrenMs() {
  const [user, system] = readFileSync('/proc/self/stat', 'utf8').split(') ')[1].split(' ').slice(13, 15).map(Number)
  return (user + system) * TICK_MS
}

/** Runs a program to its end, and checks that it prints `lines` lines. */
function run([path, ...args], env, lines) {
  const [fromCpuMs, fromMs] = [childrenMs(), performance.now()]
  const { status, stdout, stderr } = spawnSync(path, args, { env, encoding: 'utf8', maxBuffer: Infinity })
  const figures = { ms: performance.now() - fromMs, 'CPU ms': childrenMs() - fromCpuMs }
  if (status !== 0 || stdout.split('\n').length - 1 !== lines)
    throw new Error(`${path} printed ${JSON.stringify(stdout.slice(0, 200))}: ${stderr}`)
  return figures
}

const workbench = new Workbench()
try {
  const directory = workbench.directory()
  const [source, destination] = await Promise.all(
    [0, 1].map(() => workbench.start('quorate', { flags: ['--unsafe-no-fsync'] })),
  )
  const [writer, reader] = [source, destination].map(({ endpoint }) => workbench.own(new GrpcClient(endpoint)))
  const cached = { ...cleanEnvironment(), ETCDCTL_ENDPOINTS: source.endpoint, XDG_CACHE_HOME: workbench.directory() }
  const uncached = { ...cached, XDG_CACHE_HOME: '', HOME: '' }
  const executable = [options.executable && resolve(options.executable)]
  const programs = [
    { name: "etcd's tools", etcdctl: [findTool('etcdctl')], etcdutl: [findTool('etcdutl')], env: cached },
    ...[
      ['npm package', PACKAGE, cached],
      ['npm package, no cache', PACKAGE, uncached],
      ['executable', executable, cached],
      ['executable, no cache', executable, uncached],
    ].map(([name, command, env]) => ({ name, etcdctl: command, etcdutl: command, env })),
  ].filter(({ etcdctl, etcdutl }) => etcdctl[0] !== undefined && etcdutl[0] !== undefined)

  const put = (keys) =>
    writer.call('KV/Txn', {
      success: keys.map((key) => ({ request_put: { key: Buffer.from(key), value: Buffer.from(VALUE) } })),
    })
  const save = (name) => run([...PACKAGE, 'snapshot', 'save', join(directory, name)], uncached, 2)
  await put(['one'])
  save('small.db')
  for (let first = 0; first < STORED_KEYS; first += PUTS_PER_TXN)
    await put(Array.from({ length: PUTS_PER_TXN }, (_, i) => `many/${i % 10}/${first + i}`))
  save('large.db')

  const get = (prefix, keys) => (program) => run([...program.etcdctl, 'get', prefix, '--prefix'], program.env, 2 * keys)
  const restore = (name) => (program) => {
    const dataDir = join(directory, 'restored')
    rmSync(dataDir, { recursive: true, force: true })
    return run(
      [...program.etcdutl, 'snapshot', 'restore', join(directory, name), '--data-dir', dataDir],
      program.env,
      0,
    )
  }
  /** The command never ends by itself, so this measures it until the destination has all keys. */
  const mirror = (prefix, keys) => async (program) => {
    const all = { key: Buffer.of(0), range_end: Buffer.of(0) }
    await reader.call('KV/DeleteRange', all)
    const [path, ...args] = [...program.etcdctl, 'make-mirror', `--prefix=${prefix}`, destination.endpoint]
    const fromMs = performance.now()
    const child = workbench.spawn(path, args, { env: program.env })
    while (Number((await reader.call('KV/Range', { ...all, count_only: true })).count) < keys) {
      if (!child.running) throw new Error(`${path} has ended: ${child.stderr}`)
      await delay(POLL_MS)
    }
    const figures = { ms: performance.now() - fromMs, 'CPU ms': cpuSecondsOf(child.pid) * 1000 }
    await child.kill()
    return figures
  }
  const setups = [
    ['get', 1, get('one', 1)],
    ['get', STORED_KEYS, get('many/', STORED_KEYS)],
    ['snapshot restore', 1, restore('small.db')],
    ['snapshot restore', STORED_KEYS, restore('large.db')],
    ['make-mirror', 1, mirror('one', 1)],
    ['make-mirror', MIRRORED_KEYS, mirror('many/0/', MIRRORED_KEYS)],
  ].map(([command, keys, time]) => ({
    title: `${command}, ${keys === 1 ? 'one key' : `${textOf(keys)} keys`}`,
    rounds: keys === 1 ? options.rounds : Math.min(options.rounds, 3),
    time,
  }))
  // Fills the caches.
  for (const program of programs.filter(({ env }) => env === cached))
    for (const time of [get('one', 1), restore('small.db')]) time(program)

  const EMPTY = 'Node.js, empty'
  const measure = async (setup, contender) => {
    if (contender !== EMPTY) return setup.time(programs.find(({ name }) => name === contender))
    return run([process.execPath, '-e', 'console.log("key")'], cached, 1)
  }
  await compare({ ...options, contenders: [...programs.map(({ name }) => name), EMPTY], setups, measure })
} finally {
  await workbench.close()
}
