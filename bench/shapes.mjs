// Many kinds of work on one member whose keys were written in random order, at two sizes: etcd 3.7 and this build in turn.
// Prints Markdown tables of the server's CPU time and memory; docs/bench.md has the method. Needs Go:
//
//   npm run bench -- shapes [--rounds 1] [--contender etcd,quorate] [--sizes small,large] [--only REGEXP]
//                           [--quorate-flags=...] [--cold] [--record FILE]
//
// A contender is etcd, quorate for this build, or the path of an executable. --cold empties the page cache of the data
// directory before each row. That does not reach the pages that etcd has mapped.
// --sizes also takes many-large, four times the keys of large; million; gigabytes, 4 GB; and many-gigabytes, 8 GB. The
// last two are too much for `list-at-once`, which --only must leave out.
// --only chooses rows by name. Later rows use what earlier ones have changed: `compact` needs `update-watched`.
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { promisify } from 'node:util'
import { Workbench } from '../dist-test/test/support/workbench.js'
import { BenchServer } from './support/bench-server.mjs'
import { sized } from './support/brief.mjs'
import { buildGoProgram } from './support/go-program.mjs'
import { choices, needTools, readOptions, refuse, wordsOf } from './support/options.mjs'
import { compare, textOf } from './support/rounds.mjs'

const SIZES = {
  small: { keys: sized(500_000, 1000), bytes: 300 },
  large: { keys: sized(50_000, 1000), bytes: 5000 },
  'many-large': { keys: sized(200_000, 1000), bytes: 5000 },
  million: { keys: sized(1_000_000, 1000), bytes: 256 },
  gigabytes: { keys: sized(400_000, 1000), bytes: 10_240 },
  'many-gigabytes': { keys: sized(800_000, 1000), bytes: 10_240 },
}
/** Each lasts until the first linearizable read. */
const RESTARTS = { 'restart-after-kill': 'SIGKILL', restart: 'SIGTERM' }

const options = readOptions({
  rounds: 1,
  contender: sized('etcd,quorate', 'quorate'),
  sizes: sized('small,large', 'small'),
  only: '',
  'quorate-flags': '',
  cold: false,
})
const sizes = choices(options, 'sizes', Object.keys(SIZES)).map((name) => SIZES[name])
const contenders = options.contender.split(',')
const isNamed = (contender) => contender === 'etcd' || contender === 'quorate'
if (!contenders.every((name) => isNamed(name) || existsSync(name))) refuse('--contender takes etcd, quorate or a path')
needTools('go', contenders.includes('etcd') && 'etcd 3.7')

const program = buildGoProgram(new Workbench(), 'shapes')
const titleOf = ({ keys, bytes }) => `${textOf(keys)} keys of ${bytes} bytes: CPU ms / ms / peak MiB / MiB from disk`
await compare({ ...options, contenders, setups: sizes.map((size) => ({ ...size, title: titleOf(size) })), measure })

async function measure({ keys, bytes }, contender) {
  const ownFlags = contender === 'etcd' ? [] : wordsOf(options['quorate-flags'])
  const server = new BenchServer(contender === 'etcd' ? 'etcd' : 'quorate', {
    flags: [`--quota-backend-bytes=${16 * 2 ** 30}`, ...ownFlags],
    executable: isNamed(contender) ? undefined : contender,
  })
  try {
    await server.start()
    const { stdout } = await promisify(execFile)(program, [
      `-endpoint=http://127.0.0.1:${server.port}`,
      `-pid=${server.pid}`,
      `-keys=${keys}`,
      `-bytes=${bytes}`,
      `-scale=${sized(1, 0.005)}`,
      `-only=${options.only}`,
      `-evict=${options.cold ? server.dataDir : ''}`,
    ])
    const rows = stdout
      .trim()
      .split('\n')
      .map((line) => line.split(' '))
    const figures = Object.fromEntries(rows.map(([name, ms, cpuMs, ...mib]) => [name, [cpuMs, ms, ...mib].map(Number)]))
    for (const [name, signal] of Object.entries(RESTARTS).filter(([name]) => name.match(options.only))) {
      await server.stop(signal)
      const ms = await server.start()
      figures[name] = [1000 * server.cpuSeconds(), ms, server.memory().ownMib]
    }
    await server.stop()
    return { ...figures, 'data directory, MiB': server.diskMib() }
  } finally {
    await server.close()
  }
}
