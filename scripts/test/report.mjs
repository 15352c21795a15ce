// Prints results while they come in, and the summary.
import { costOf, recordCosts } from './costs.mjs'
import { replayCommand } from './seed.mjs'

const SLOWEST = 10
/** Maximum number of lines shown of a failed file's output. */
const FAILURE_LINES = 400

export class Report {
  #totals = { passed: 0, failed: 0, skipped: 0 }
  /** Number of skipped tests by reason. */
  #skipped = new Map()
  #results = []
  #forbidsSkips
  #startedMs = performance.now()
  #weight
  #weightDone = 0
  #count
  #done = 0

  /** `files` are those that will run. */
  constructor(files, forbidsSkips = false) {
    this.#forbidsSkips = forbidsSkips
    this.#count = files.length
    this.#weight = files.reduce((sum, file) => sum + costOf(file), 0)
  }

  get failed() {
    return this.#totals.failed
  }

  get passed() {
    return this.#totals.passed
  }

  skip(reason) {
    this.#totals[this.#forbidsSkips ? 'failed' : 'skipped']++
    this.#skipped.set(reason, (this.#skipped.get(reason) ?? 0) + 1)
  }

  /** Counts a check that is no test file, such as lint. Its failures count like failed tests. */
  addCheck(name, { failed, seconds, cpuSeconds }) {
    this.#totals.failed += failed
    this.#results.push({ name, suite: name, seconds, cpuSeconds, isFailed: false })
  }

  /** Counts and prints the results of a file. */
  add(result) {
    const { file, counts, skipped, seconds, cpuSeconds } = result
    this.#done++
    this.#weightDone += costOf(file)
    this.#show(counts.failed > 0 ? 'FAILED' : 'ok    ', result)
    for (const name of ['passed', 'failed']) this.#totals[name] += counts[name]
    for (const { name, reason } of skipped) this.skip(reason === '' ? `${file.name}: ${name}` : reason)
    const suite = file.suite === file.group ? file.group : `${file.group}/${file.suite}`
    this.#results.push({ name: file.name, suite, seconds, cpuSeconds, isFailed: counts.failed > 0 })
  }

  /** A failed file may have ended early, or hung. */
  record() {
    recordCosts(this.#results.filter(({ isFailed }) => !isFailed))
  }

  summary(advice = []) {
    this.#showCosts()
    for (const line of advice) console.log(line)
    const word = this.#forbidsSkips ? 'FAILED, skipped' : 'skipped'
    for (const [reason, count] of this.#skipped) console.log(`${word} ${count}: ${reason}`)
    for (const { name, isFailed } of this.#results) if (isFailed) console.log(`failed: ${replayCommand([name])}`)
    console.log(countsText(this.#totals))
  }

  /** Prefers CPU time: the duration of a file mostly shows what ran beside it. */
  #showCosts() {
    const hasCpu = this.#results.some(({ cpuSeconds }) => cpuSeconds > 0)
    const costs = this.#results.map((result) => ({ ...result, cost: hasCpu ? result.cpuSeconds || 0 : result.seconds }))
    const kind = hasCpu ? 'CPU time' : 'duration'
    const slowest = costs.toSorted((a, b) => b.cost - a.cost).slice(0, SLOWEST)
    console.log(`slowest by ${kind}: ${slowest.map(({ name, cost }) => `${name} ${cost.toFixed(1)} s`).join(', ')}`)
    const bySuite = new Map()
    for (const { suite, cost } of costs) bySuite.set(suite, (bySuite.get(suite) ?? 0) + cost)
    const minutes = (seconds) => (seconds / 60).toFixed(1)
    const total = costs.reduce((sum, { cost }) => sum + cost, 0)
    console.log(`minutes of ${kind} by suite, ${minutes(total)} in a run of ${minutes(this.#seconds)}:`)
    for (const [suite, cost] of [...bySuite].sort((a, b) => b[1] - a[1]))
      console.log(`${minutes(cost).padStart(6)}  ${suite}`)
  }

  get #seconds() {
    return (performance.now() - this.#startedMs) / 1000
  }

  #show(word, { file, counts, output, seconds, cpuSeconds }) {
    const cpu = Number.isNaN(cpuSeconds) ? '' : `, CPU ${cpuSeconds.toFixed(1)} s`
    console.log(`${this.#progress()} ${word} ${file.name} (${countsText(counts)}, ${seconds.toFixed(1)} s${cpu})`)
    // Notes of a test, such as figures, are TAP comments starting with "# note:".
    for (const note of output.match(/^\s*# note:.*$/gm) ?? []) console.log(`       ${note.trim()}`)
    if (counts.failed > 0) console.log(`${failureExcerpt(output)}\nreplay: ${replayCommand([file.name])}`)
  }

  #progress() {
    const left = Math.round((this.#seconds / (this.#weightDone || 1)) * (this.#weight - this.#weightDone))
    const clock = `${Math.floor(left / 60)}:${String(left % 60).padStart(2, '0')}`
    return `[${this.#done}/${this.#count}, ${clock} left]`
  }
}

function countsText({ passed, failed, skipped }) {
  return `${passed} passed, ${failed} failed${skipped === 0 ? '' : `, ${skipped} skipped`}`
}

/** Returns a failed file's output from shortly before its first failure, or the tail if it shows none. */
export function failureExcerpt(output) {
  const lines = output.split('\n')
  const first = lines.findIndex((line) => /^\s*not ok/.test(line))
  if (first < 0 || first > lines.length - FAILURE_LINES) return lines.slice(-FAILURE_LINES).join('\n')
  const start = Math.max(0, first - 10)
  return [...lines.slice(start, start + FAILURE_LINES / 2), '...', ...lines.slice(-FAILURE_LINES / 2)].join('\n')
}
