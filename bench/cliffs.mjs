// Searches for cliffs: doubles a crowd of Go clients until etcd 3.7 and quorate fail. Prints a Markdown table, and each
// step on stderr; docs/bench.md has the method. Needs a build and Go:
//
//   node bench/cliffs.mjs [--only sessions,connections,watchers,readers,writers,waiters,logins]
//                         [--at follower,proxy] [--rtt 0,60,200] [--when steady,restart]
//                         [--first SIZE] [--last SIZE] [--ramp 5] [--seconds 10] [--memory 1024]
//                         [--contender etcd,quorate] [--program bin/quorate.js | --executable PATH]
//                         [--together] [--logs]
//
// A search starts at --first, and halves the crowd if that size fails. The next row of a kind starts where it ended.
// --when also takes leader-death and leader-transfer, for sessions.
// --memory is the limit of each process, in MiB.
// --together runs the step of both contenders at the same time, so that the noise of a machine hits them alike.
// It needs spare cores: without them, etcd's threads get more time than quorate's one.
// --logs prints the servers' warnings after a step that failed.
import { parseArgs } from 'node:util'
import { Workbench } from '../dist-test/test/support/workbench.js'
import { missingTool } from '../scripts/tools.mjs'
import { sized } from './support/brief.mjs'
import { CrowdStep, FAULTS } from './support/crowd-step.mjs'
import { buildGoProgram } from './support/go-program.mjs'

/** Default sizes; two cores serve about the first. Sessions are measured for two TTLs. */
const KINDS = {
  sessions: { first: 8000, last: 128_000, seconds: 20 },
  connections: { first: 4000, last: 16_000 },
  watchers: { first: 32_000, last: 256_000 },
  readers: { first: 2000, last: 64_000 },
  writers: { first: 8000, last: 128_000 },
  waiters: { first: 2000, last: 16_000 },
  logins: { first: 64, last: 4096 },
}
/** A search gives up at this share of its first size. */
const SMALLEST_SHARE = 1 / 16

const text = (value) => ({ type: 'string', ...(value === undefined ? {} : { default: value }) })
const { values: options } = parseArgs({
  options: {
    only: text(sized(Object.keys(KINDS).join(), 'writers')),
    at: text(sized('follower,proxy', 'proxy')),
    rtt: text(sized('0,60,200', '2')),
    when: text(sized('steady,restart', 'restart')),
    first: text(sized(undefined, '4')),
    last: text(sized(undefined, '4')),
    ramp: text(sized('5', '0.1')),
    seconds: text(sized(undefined, '1')),
    memory: text('1024'),
    contender: text(sized('etcd,quorate', 'quorate')),
    program: text(),
    executable: text(),
    together: { type: 'boolean' },
    logs: { type: 'boolean' },
  },
})
const contenders = choices('contender', ['etcd', 'quorate'])
if (!/^\d+(,\d+)*$/.test(options.rtt)) refuse('--rtt takes milliseconds, separated by commas')
for (const name of ['first', 'last', 'memory'])
  if (!/^[1-9]\d*$/.test(options[name] ?? '1')) refuse(`--${name} takes a positive integer`)
for (const name of ['ramp', 'seconds'])
  if (!(Number(options[name] ?? 1) > 0)) refuse(`--${name} takes a positive number`)
const rows = choices('only', Object.keys(KINDS)).flatMap((kind) =>
  choices('at', ['follower', 'proxy']).flatMap((at) =>
    options.rtt
      .split(',')
      .flatMap((rtt) => choices('when', Object.keys(FAULTS)).map((when) => ({ kind, at, rttMs: Number(rtt), when }))),
  ),
)
if (rows.some(({ kind, when }) => when.startsWith('leader') && kind !== 'sessions'))
  refuse('a change of leader needs --only sessions')
for (const need of ['go', contenders.includes('etcd') && 'etcd 3.7'])
  if (need && missingTool(need) !== undefined) refuse(missingTool(need))

// Each server and workbench cleans up at the exit.
process.setMaxListeners(20)
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => process.exit(1))
const workbench = new Workbench()
const common = {
  crowd: buildGoProgram(workbench, 'crowd'),
  delay: buildGoProgram(workbench, 'delay'),
  program: options.program,
  executable: options.executable,
  memoryMib: Number(options.memory),
  rampSeconds: Number(options.ramp),
}
/** Last size served in the previous row, by kind and contender. */
const served = new Map()
console.log(`Each cell: ${contenders.join(' / ')}\n`)
console.log('| crowd | last size served | successes/s at twice that | share of the best rate | recovery, s |')
console.log(`|${' --- |'.repeat(5)}`)
for (const row of rows) {
  const cells = (await search(row)).map(cellsOf)
  console.log(`| ${titleOf(row)} | ${cells[0].map((_, i) => cells.map((of) => of[i]).join(' / ')).join(' | ')} |`)
}
await workbench.close()

/** Returns the steps of each contender, ordered by size: those that it served, then those that it failed. */
async function search(row) {
  const { first, last, seconds = 10 } = { ...KINDS[row.kind], ...options }
  const steps = new Map(contenders.map((contender) => [contender, []]))
  const nextSize = (contender) => {
    const done = steps.get(contender)
    if (done.length === 0) return served.get(row.kind + contender) ?? Number(options.first ?? Math.min(first, last))
    if (done[0].isServed !== done.at(-1).isServed) return undefined
    const size = done[0].isServed ? done.at(-1).size * 2 : Math.floor(done[0].size / 2)
    return size <= Number(last) && size >= first * SMALLEST_SHARE ? size : undefined
  }
  for (let left = contenders; left.length > 0; left = left.filter(nextSize)) {
    for (const group of options.together ? [left] : left.map((contender) => [contender])) {
      const results = await runSteps(group, group.map(nextSize), { ...common, ...row, seconds: Number(seconds) })
      for (const [i, contender] of group.entries()) steps.get(contender).push(results[i])
      for (const contender of group) steps.get(contender).sort((a, b) => a.size - b.size)
    }
  }
  for (const [contender, done] of steps) served.set(row.kind + contender, done.findLast((step) => step.isServed)?.size)
  return [...steps.values()]
}

async function runSteps(group, sizes, settings) {
  const steps = group.map((contender, i) => new CrowdStep(contender, { ...settings, size: sizes[i] }))
  const run = async (step, i) => {
    const result = await step.run()
    const failures = Object.entries(result.failures).map(([message, count]) => `${count} x ${message}`)
    const isServed = failures.length === 0
    console.error(
      `${titleOf(settings)}, ${sizes[i]}, ${group[i]}: ${figure(result.rate)}/s, ${result.peakMib} MiB,`,
      ...(result.faultSeconds === undefined ? [] : [`fault ${figure(result.faultSeconds)} s,`]),
      `CPU ${figure(result.cpuSeconds)} s, new terms ${result.terms ?? '?'}, recovery ${recoveryOf(result)} s:`,
      isServed ? 'served' : failures.join('; '),
    )
    if (options.logs && !isServed) console.error(step.logs)
    // A step without a result is rot of this program if the crowd is tiny.
    if (sized(false, result.terms === undefined)) process.exitCode = 1
    return { ...result, size: sizes[i], isServed }
  }
  try {
    await Promise.all(steps.map((step) => step.open()))
    return await Promise.all(steps.map(run))
  } finally {
    await Promise.all(steps.map((step) => step.close()))
  }
}

function cellsOf(steps) {
  const best = steps.findLast((step) => step.isServed)
  const failed = steps.find((step) => !step.isServed)
  if (failed === undefined) return [`≥ ${figure(best.size)}`, '-', '-', '-']
  if (best === undefined) return [`< ${figure(failed.size)}`, `(${figure(failed.rate)})`, '-', recoveryOf(failed)]
  const share = failed.rate / Math.max(...steps.map(({ rate }) => rate))
  return [figure(best.size), figure(failed.rate), `${Math.round(share * 100)} %`, recoveryOf(failed)]
}

function titleOf({ kind, at, rttMs, when }) {
  return `${kind}, ${at}, ${rttMs} ms, ${when}`
}

function recoveryOf({ recoverySeconds }) {
  return recoverySeconds === undefined ? '> 30' : figure(recoverySeconds)
}

function figure(number) {
  return number.toLocaleString('en-US', { maximumFractionDigits: number < 10 ? 1 : 0 })
}

function choices(name, allowed) {
  const chosen = [...new Set(options[name].split(','))]
  return chosen.every((word) => allowed.includes(word)) ? chosen : refuse(`--${name} takes ${allowed}`)
}

function refuse(message) {
  console.error(message)
  process.exit(1)
}
