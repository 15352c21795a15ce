// Runs one test file in a copy of the sources. Its time is the CPU time of its processes, plus the time in which all of
// them sleep. Waiting for a processor does not count, so a loaded machine changes no verdict. Only Linux tells these
// times; elsewhere real time counts.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { readTap } from '../tap-results.mjs'
import { cpuSecondsOf } from '../test/cpu.mjs'

const SAMPLE_MS = 200
const ERRORS_MAX = 100_000
const PRELOADS = ['no-async-hooks', 'quick-start'].flatMap((name) => ['--require', `./scripts/test/${name}.cjs`])
const FLAGS = ['--single-threaded-gc', '--max-old-space-size=1500', ...PRELOADS]

/**
 * Runs `file` with the mutant `id`, or with none. The run ends at its first `failure`, and `isCut` after `secondsMax`
 * or once more than `passedMax` tests have passed.
 */
export async function runTest(copy, file, { id, secondsMax, passedMax = Infinity }) {
  const directory = mkdtempSync(join(copy, 't'))
  const marks = `${directory}.reached`
  writeFileSync(marks, '')
  const NODE_COMPILE_CACHE = join(copy, '.cache')
  const env = { ...process.env, ...file.env, NODE_COMPILE_CACHE, TMPDIR: directory, MUTANT: id, MUTANTS_REACHED: marks }
  const child = spawn(process.execPath, [...FLAGS, file.name], {
    cwd: copy,
    env: { ...env, TAP_BAIL: '1', TAP_TIMEOUT: '86400', TEST_EXECUTABLE: undefined, NODE_EXTRA_CA_CERTS: undefined },
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  })
  const kill = () => killGroup(child)
  process.prependListener('exit', kill)
  child.once('exit', kill)
  let [output, cpuSeconds, idleSeconds, isCut] = ['', 0, 0, false]
  child.stdout.on('data', (data) => (output += data))
  let errors = ''
  child.stderr.on('data', (data) => (errors = (errors + data).slice(-ERRORS_MAX)))
  const failedTest = () => /^ *not ok\b(?: \d+)?(?: - )?(?!.* # TODO)(.*)/m.exec(output)?.[1]
  const sampler = setInterval(() => {
    const { seconds, isBusy } = usageOf(child.pid)
    if (!isBusy) idleSeconds += Math.max(0, SAMPLE_MS / 1000 - Math.max(0, seconds - cpuSeconds))
    cpuSeconds = Math.max(cpuSeconds, seconds)
    isCut ||= cpuSeconds + idleSeconds > secondsMax || readTap(output).passed > passedMax
    if (isCut || failedTest() !== undefined) kill()
  }, SAMPLE_MS)
  const [code, signal] = await once(child, 'close')
  clearInterval(sampler)
  process.off('exit', kill)
  rmSync(directory, { recursive: true, force: true, maxRetries: 5 })
  const cause = /^(?:not ok|\w*Error\b).*/m.exec(errors)?.[0] ?? errors.trim().split('\n').at(-1)
  return {
    failure: failedTest() ?? (code === 0 || isCut ? undefined : `the process ends with ${signal ?? code} ${cause}`),
    isCut,
    passed: readTap(output).passed,
    seconds: cpuSeconds + idleSeconds,
    reached: numbersIn(marks),
  }
}

const numbersIn = (path) => readFileSync(path, 'utf8').match(/\d+/g)?.map(Number) ?? []

function killGroup(child) {
  try {
    process.kill(-child.pid, 'SIGKILL')
  } catch {
    // The group is empty, or the system has no groups.
    child.kill('SIGKILL')
  }
}

/** Returns the CPU time of a process and its descendants, and whether any thread wants a processor or a disk. */
function usageOf(pid) {
  try {
    const threads = readdirSync(`/proc/${pid}/task`).map((id) => `/proc/${pid}/task/${id}`)
    const own = {
      seconds: cpuSecondsOf(pid) || 0,
      isBusy: threads.some((thread) => /\) [RD] /.test(readFileSync(`${thread}/stat`, 'utf8'))),
    }
    return threads
      .flatMap((thread) => numbersIn(`${thread}/children`).map(usageOf))
      .reduce((a, b) => ({ seconds: a.seconds + b.seconds, isBusy: a.isBusy || b.isBusy }), own)
  } catch {
    // A thread has just ended, or there is no /proc.
    return { seconds: 0, isBusy: false }
  }
}
