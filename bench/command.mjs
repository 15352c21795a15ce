// Time of `get` as a whole process, beside etcdctl's and an empty Node.js program. Run on Linux:
//
//   npm run bench -- command [--rounds 50] [--executable PATH]
//
// `--executable` adds the file of an unpacked archive. The programs take turns against one member. CPU time comes in
// steps of 10 ms. "no cache" is a user without a cache directory for compiled code.
import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { cleanEnvironment } from '../dist-test/test/support/child.js'
import { PACKAGE } from '../dist-test/test/support/program.js'
import { Workbench } from '../dist-test/test/support/workbench.js'
import { findTool } from '../scripts/tools.mjs'
import { sized } from './support/brief.mjs'
import { readOptions } from './support/options.mjs'
import { compare } from './support/rounds.mjs'

const TICK_MS = 10
const options = readOptions({ rounds: sized(50, 1), executable: process.env.TEST_EXECUTABLE })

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
  const own = PACKAGE
  const programs = [
    ['etcdctl', [findTool('etcdctl')], cached],
    ['Node.js, empty', [process.execPath, '-e', 'console.log("key\\nvalue")'], cached],
    ['npm package', own, cached],
    ['npm package, no cache', own, uncached],
    ['executable', [options.executable && resolve(options.executable)], cached],
    ['executable, no cache', [options.executable && resolve(options.executable)], uncached],
  ].flatMap(([name, command, env]) => (command[0] === undefined ? [] : { name, command, env }))

  const run = ({ command: [path, ...first], env }, args, expected) => {
    const { stdout, stderr } = spawnSync(path, [...first, ...args], { env, encoding: 'utf8' })
    if (stdout !== expected) throw new Error(`${path} printed ${JSON.stringify(stdout)}: ${stderr}`)
  }
  run({ command: own, env: uncached }, ['put', 'key', 'value'], 'OK\n')
  const get = (program) => run(program, ['get', 'key'], 'key\nvalue\n')
  // Fills the caches.
  programs.forEach(get)
  const measure = (_, contender) => {
    const [fromCpuMs, fromMs] = [childrenMs(), performance.now()]
    get(programs.find(({ name }) => name === contender))
    return { ms: performance.now() - fromMs, 'CPU ms': childrenMs() - fromCpuMs }
  }
  await compare({ ...options, contenders: programs.map(({ name }) => name), setups: [{ title: 'get' }], measure })
} finally {
  await workbench.close()
}
