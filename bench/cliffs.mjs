// Doubles a crowd of Go clients until etcd 3.7 and quorate fail. Prints a Markdown table, and each
// step on stderr. Needs Go:
//
//   npm run bench -- cliffs [--only sessions,connections,watchers,readers,writers,waiters,logins]
//                           [--at follower,proxy] [--rtt 0,60,200] [--when steady,restart]
//                           [--first SIZE] [--last SIZE] [--ramp 5] [--seconds 10] [--memory 1024]
//                           [--contender etcd,quorate] [--program bin/quorate.js | --executable PATH]
//                           [--together] [--logs]
//
// A search starts at --first, and halves the crowd if that size fails. The next row of a kind starts where it ended.
// --when also takes leader-death and leader-transfer, for sessions.
// --memory is the limit of each process, in MiB.
// --together runs the step of both contenders at the same time, so that the noise of a machine hits them alike.
// It needs spare cores: without them, etcd's threads get more time than quorate's one.
// --logs prints the servers' warnings after a step that failed.
//
// Each size gets three fresh members, with a heartbeat of 200 ms and an election timeout of 2 s. A relay delays their
// traffic. The clients use one follower, or the server's own proxy, which is another round trip away from that
// follower. A process that takes more than 1 GiB fails the size.
//
// The clients arrive over 5 s, and each sends one request a second. Successes are counted for 10 s, or for 20 s with
// sessions. A size is served if no request fails or takes 5 s, no session ends, and no event is missed or repeated.
//
//   Clients       Connections, at most   A success
//   sessions      1,000                  a renewal of a lease of 10 s
//   connections   one each               a linearizable read of a small key
//   watchers      1,000                  an event; each has its own range, with one change a second
//   readers       100                    a linearizable range of 84 kB
//   writers       100                    a put of 256 bytes
//   waiters       100                    any of them takes one `concurrency.Mutex`
//   logins        100                    an `Authenticate`
//
// With `--when restart`, the follower is killed and started before the count, and all clients return at once. Only
// requests that began before that may fail. Recovery is the time from the clients' departure until a new one can
// connect, write and read within 1 s and 12 round trips. In the output, `<` marks a search that served no size, and `≥`
// one without a failure.
import { Workbench } from '../test/support/workbench.ts'
import { sized } from './support/brief.mjs'
import { CrowdStep, FAULTS } from './support/crowd-step.mjs'
import { buildGoProgram } from './support/go-program.mjs'
import { choices, needPositive, needTools, readOptions, refuse } from './support/options.mjs'
import { column, compare, textOf } from './support/rounds.mjs'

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

const options = readOptions({
  only: sized(Object.keys(KINDS).join(), 'writers'),
  at: sized('follower,proxy', 'proxy'),
  rtt: sized('0,60,200', '2'),
  when: sized('steady,restart', 'restart'),
  first: sized(undefined, '4'),
  last: sized(undefined, '4'),
  ramp: sized(5, 0.1),
  seconds: sized(undefined, '1'),
  memory: 1024,
  contender: sized('etcd,quorate', 'quorate'),
  program: undefined,
  executable: undefined,
  together: false,
  logs: false,
})
const contenders = choices(options, 'contender', ['etcd', 'quorate'])
if (!/^\d+(,\d+)*$/.test(options.rtt)) refuse('--rtt takes milliseconds, separated by commas')
for (const name of ['first', 'last', 'memory'])
  if (!/^[1-9]\d*$/.test(options[name] ?? '1')) refuse(`--${name} takes a positive integer`)
needPositive(options, 'ramp', 'seconds')
const rows = choices(options, 'only', Object.keys(KINDS)).flatMap((kind) =>
  choices(options, 'at', ['follower', 'proxy']).flatMap((at) =>
    options.rtt
      .split(',')
      .flatMap((rtt) =>
        choices(options, 'when', Object.keys(FAULTS)).map((when) => ({ kind, at, rttMs: Number(rtt), when })),
      ),
  ),
)
if (rows.some(({ kind, when }) => when.startsWith('leader') && kind !== 'sessions'))
  refuse('a change of leader needs --only sessions')
needTools('go', contenders.includes('etcd') && 'etcd 3.7')

const workbench = new Workbench()
const common = {
  crowd: buildGoProgram(workbench, 'crowd'),
  delay: buildGoProgram(workbench, 'delay'),
  program: options.program,
  executable: options.executable,
  memoryMib: options.memory,
  rampSeconds: options.ramp,
}
/** Last size served in the previous row, by kind and contender. */
const served = new Map()
const HEADINGS = ['last size served', 'successes/s at twice that', 'share of the best rate', 'recovery, s']
await compare({
  contenders,
  record: options.record,
  setups: rows.map((row) => ({ ...row, title: titleOf(row) })),
  measure: async (row) => (await search(row)).map((steps) => ({ ...cellsOf(steps) })),
  together: true,
  columns: Object.fromEntries(HEADINGS.map((heading, i) => [heading, column(i)])),
})
await workbench.close()

/** Returns the steps of each contender, ordered by size: those that it served, then those that it failed. */
async function search(row) {
  const kind = KINDS[row.kind]
  const { first = kind.first, last = kind.last, seconds = kind.seconds ?? 10 } = options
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
      `${titleOf(settings)}, ${sizes[i]}, ${group[i]}: ${textOf(result.rate)}/s, ${result.peakMib} MiB,`,
      ...(result.faultSeconds === undefined ? [] : [`fault ${textOf(result.faultSeconds)} s,`]),
      `CPU ${textOf(result.cpuSeconds)} s, new terms ${result.terms ?? '?'}, recovery ${recoveryOf(result)} s:`,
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
  if (failed === undefined) return [`≥ ${textOf(best.size)}`, '-', '-', '-']
  if (best === undefined) return [`< ${textOf(failed.size)}`, `(${textOf(failed.rate)})`, '-', recoveryOf(failed)]
  const share = failed.rate / Math.max(...steps.map(({ rate }) => rate))
  return [textOf(best.size), textOf(failed.rate), `${Math.round(share * 100)} %`, recoveryOf(failed)]
}

function titleOf({ kind, at, rttMs, when }) {
  return `${kind}, ${at}, ${rttMs} ms, ${when}`
}

function recoveryOf({ recoverySeconds }) {
  return recoverySeconds === undefined ? '> 30' : textOf(recoverySeconds)
}
