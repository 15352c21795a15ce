// Runs of several contenders in alternating rounds, and their medians and ranges as Markdown tables.
import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import { cpus } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { refuse } from './options.mjs'

/** With fewer rounds, the 95th percentile is the maximum. */
const P95_ROUNDS_MIN = 20

export const MACHINE = `${cpus().length} x ${cpus()[0]?.model.trim()}, Node.js ${process.version}`

/**
 * Measures each of `setups`, which have a `title`, with each contender in each round, and prints the tables, also after
 * an interruption. `measure(setup, contender)` returns the figures by name. A setup may have its own `rounds`.
 * It may instead be a group, with setups as `rows` that share a server until `close()`.
 *
 * `together`: `measure(setup)` runs all contenders at the same time, and returns a list of their figures.
 * `columns`: prints one table with a line for each setup; see `Rounds.lines`.
 */
export async function compare({ contenders, setups, measure, rounds: count = 1, record, together, columns }) {
  if (!Number.isInteger(count) || count < 1) refuse('--rounds takes a positive integer')
  const rounds = new Rounds(contenders, record)
  const print = () => console.log(`${MACHINE}\n\n${columns ? rounds.lines(columns) : rounds.markdown()}\n`)
  // Servers and workbenches clean up at the exit.
  process.setMaxListeners(0)
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1))
  process.once('exit', print)
  for (let round = 0; setups.some((setup) => round < (setup.rounds ?? count)); round++) {
    for (const setup of setups.filter((setup) => round < (setup.rounds ?? count))) {
      let all
      const shareOf = async (contender) => (await (all ??= measure(setup)))[contenders.indexOf(contender)]
      for (const contender of rounds.orderOf(round)) {
        for (const row of setup.rows ?? [setup])
          await rounds.run(row.title, round, contender, async () =>
            together ? shareOf(contender) : measure(row, contender),
          )
        await setup.close?.()
      }
    }
  }
  process.off('exit', print)
  print()
  if (rounds.hasFailures) process.exitCode = 1
  return rounds
}

class Rounds {
  #contenders
  #path
  /** { title, round, contender }, with `figures` by row or with an `error`. A figure is a number or a list of them. */
  #runs = []

  /** `path`: optional file with one line of JSON for each run, to continue from. Failed runs are repeated. */
  constructor(contenders, path) {
    this.#contenders = contenders
    this.#path = path
    if (path === undefined || !existsSync(path)) return
    const lines = readFileSync(path, 'utf8').split('\n').filter(Boolean)
    this.#runs = lines
      .map((line) => JSON.parse(line))
      .filter((run) => run.figures && contenders.includes(run.contender))
  }

  get hasFailures() {
    return this.#runs.some(({ error }) => error !== undefined)
  }

  /** Each round begins with the next contender, so that none always follows the same other one. */
  orderOf(round) {
    return this.#contenders.map((_, i, all) => all[(i + round) % all.length])
  }

  /** Records the figures or the failure of `measure`, unless this run is recorded already. */
  async run(title, round, contender, measure) {
    if (this.#runs.some((run) => run.title === title && run.round === round && run.contender === contender)) return
    const outcome = await measure().then(
      (figures) => ({ figures }),
      (error) => ({ error: error.message }),
    )
    // Ctrl-C also hits the servers. Its handler runs first, so that a disturbed run is not recorded.
    await delay(10)
    // Keeps the rows without a figure, and so the order of the rows.
    const line = JSON.stringify({ title, round, contender, ...outcome }, (_, value) => value ?? null)
    console.error(line)
    if (this.#path !== undefined) appendFileSync(this.#path, `${line}\n`)
    this.#runs.push(JSON.parse(line))
  }

  /** Returns a table for each title: a column for each contender, and the ratio of the second to the first of two. */
  markdown() {
    const tables = this.results().map(({ title, sides }) => {
      const rows = [...new Set(sides.flat().flatMap(Object.keys))].map((row) => {
        const cells = sides.map((side) => side.map((figures) => figures[row]))
        return [row, ...cells.map(cellOf), ...(sides.length === 2 ? [ratioOf(...cells)] : [])]
      })
      const table = tableOf([title, ...this.#contenders, ...(sides.length === 2 ? ['ratio'] : [])], rows)
      return `${table}\n\nMedians, with the range in brackets. Rounds: ${sides.map(({ length }) => length).join(', ')}.`
    })
    return [...tables, ...this.#failures()].join('\n\n')
  }

  /** Returns one table with a line for each title. `columns` maps headings to functions of one of `results()`. */
  lines(columns) {
    const rows = this.results().map((result) => [result.title, ...Object.values(columns).map((cell) => cell(result))])
    return [tableOf([this.#contenders.join(' / '), ...Object.keys(columns)], rows), ...this.#failures()].join('\n\n')
  }

  /** Returns each `title` with its `sides`: for each contender, the figures of each round. */
  results() {
    return [...new Set(this.#runs.map(({ title }) => title))].map((title) => ({
      title,
      sides: this.#contenders.map((name) =>
        this.#runs.filter((run) => run.title === title && run.contender === name).flatMap((run) => run.figures ?? []),
      ),
    }))
  }

  #failures() {
    return this.#runs
      .filter(({ error }) => error !== undefined)
      .map(({ title, contender, round, error }) => `${title}: ${contender} failed in round ${round + 1}: ${error}`)
  }
}

/** Returns a column with each contender's median of a figure. A figure of a single round may be text. */
export function column(name) {
  return ({ sides }) => sides.map((side) => textOf(median(side.map((figures) => figures[name])))).join(' / ')
}

export const median = (numbers) => numbers.toSorted((a, b) => a - b)[numbers.length >> 1]

function tableOf(head, rows) {
  const widths = head.map((_, i) => Math.max(3, ...[head, ...rows].map((cells) => cells[i].length)))
  const lineOf = (cells) => `| ${cells.map((cell, i) => cell.padEnd(widths[i])).join(' | ')} |`
  return [head, widths.map((width) => '-'.repeat(width)), ...rows].map(lineOf).join('\n')
}

function ratioOf(first, second) {
  const part = (lists, i) => lists.map((list) => list?.[i])
  if (Array.isArray(first[0])) return first[0].map((_, i) => ratioOf(part(first, i), part(second, i))).join(' / ')
  const ratio = (median(second) ?? NaN) / median(first)
  return Number.isFinite(ratio) ? ratio.toFixed(2) : '-'
}

function cellOf(figures) {
  const known = figures.filter((figure) => figure !== null && figure !== undefined)
  if (known.length === 0) return '-'
  if (Array.isArray(known[0])) return known[0].map((_, i) => cellOf(known.map((list) => list[i]))).join(' / ')
  const range = known.length > 1 ? ` (${textOf(Math.min(...known))} to ${textOf(Math.max(...known))})` : ''
  const p95 = known.toSorted((a, b) => a - b)[Math.ceil(0.95 * known.length) - 1]
  return textOf(median(known)) + range + (known.length >= P95_ROUNDS_MIN ? `, p95 ${textOf(p95)}` : '')
}

export const textOf = (number) =>
  (number ?? '-').toLocaleString('en-US', { maximumFractionDigits: number >= 100 ? 0 : number >= 10 ? 1 : 2 })
