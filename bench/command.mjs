// Time of `get` as a whole process, beside etcdctl's and an empty Node.js program. Run after a build, on Linux:
//
//   node bench/command.mjs [--runs 50] [--executable PATH]
//
// `--executable` adds the file of an unpacked archive. The programs take turns against one member. The time is the
// median, the CPU time the mean. "no cache" is a user without a cache directory for compiled code.
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { cleanEnvironment } from '../dist-test/test/support/child.js'
import { serverCommand } from '../dist-test/test/support/server.js'
import { Workbench } from '../dist-test/test/support/workbench.js'
import { findTool } from '../scripts/tools.mjs'
import { sized } from './support/brief.mjs'
import { median } from './support/report.mjs'

const TICK_MS = 10
const { values } = parseArgs({
  options: { runs: { type: 'string', default: sized('50', '1') }, executable: { type: 'string' } },
})
const runs = Number(values.runs)

/** CPU time of the children that have ended. */
function childrenMs() {
  const [user, system] = readFileSync('/proc/self/stat', 'utf8').split(') ')[1].split(' ').slice(13, 15).map(Number)
  return (user + system) * TICK_MS
}

const workbench = new Workbench()
try {
  const { endpoint } = await workbench.start('quorate')
  const cached = { ...cleanEnvironment(), ETCDCTL_ENDPOINTS: endpoint, XDG_CACHE_HOME: workbench.directory() }
  const uncached = { ...cached, XDG_CACHE_HOME: '', HOME: '' }
  const own = serverCommand('quorate').flat()
  const programs = [
    ['etcdctl', [findTool('etcdctl')], cached],
    ['Node.js, empty', [process.execPath, '-e', 'console.log("key\\nvalue")'], cached],
    ['npm package', own, cached],
    ['npm package, no cache', own, uncached],
    ['executable', [values.executable && resolve(values.executable)], cached],
    ['executable, no cache', [values.executable && resolve(values.executable)], uncached],
  ].flatMap(([name, command, env]) => (command[0] === undefined ? [] : { name, command, env, times: [], cpuMs: 0 }))

  const run = ({ command: [path, ...first], env }, args, expected) => {
    const { stdout, stderr } = spawnSync(path, [...first, ...args], { env, encoding: 'utf8' })
    if (stdout !== expected) throw new Error(`${path} printed ${JSON.stringify(stdout)}: ${stderr}`)
  }
  run({ command: own, env: uncached }, ['put', 'key', 'value'], 'OK\n')
  const get = (program) => run(program, ['get', 'key'], 'key\nvalue\n')
  // Fills the caches.
  programs.forEach(get)
  for (let i = 0; i < runs; i++) {
    for (const program of programs) {
      const [fromCpuMs, fromMs] = [childrenMs(), performance.now()]
      get(program)
      program.times.push(performance.now() - fromMs)
      program.cpuMs += (childrenMs() - fromCpuMs) / runs
    }
  }
  const [first] = programs
  const withRatio = (ms, firstMs) => [ms.toFixed(0), (ms / firstMs).toFixed(1)]
  const lines = [
    ['get', 'ms', 'ratio', 'CPU ms', 'ratio'],
    ...programs.map(({ name, times, cpuMs }) => [
      name,
      ...withRatio(median(times), median(first.times)),
      ...withRatio(cpuMs, first.cpuMs),
    ]),
  ]
  for (const [name, ...cells] of lines) console.log(name.padEnd(22) + cells.map((cell) => cell.padStart(8)).join(''))
} finally {
  await workbench.close()
}
