// Runs of several contenders in alternating rounds, and their medians and ranges as Markdown tables.
import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import { median } from './report.mjs'

/** With fewer rounds, the 95th percentile is the maximum. */
const P95_ROUNDS_MIN = 20

export class Rounds {
  #contenders
  #path
  /** { title, round, contender }, with `figures` by row or with an `error`. A figure is a number or a list of them. */
  #runs = []

  /** `path`: optional file with one line of JSON for each run, to continue from. */
  constructor(contenders, path) {
    this.#contenders = contenders
    this.#path = path
    if (path === undefined || !existsSync(path)) return
    const lines = readFileSync(path, 'utf8').split('\n').filter(Boolean)
    this.#runs = lines.map((line) => JSON.parse(line)).filter(({ contender }) => contenders.includes(contender))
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
    // Keeps the rows without a figure, and so the order of the rows.
    const line = JSON.stringify({ title, round, contender, ...outcome }, (_, value) => value ?? null)
    console.error(line)
    if (this.#path !== undefined) appendFileSync(this.#path, `${line}\n`)
    this.#runs.push(JSON.parse(line))
  }

  markdown() {
    return [...new Set(this.#runs.map(({ title }) => title))].map((title) => this.#table(title)).join('\n\n')
  }

  #table(title) {
    const runs = this.#runs.filter((run) => run.title === title)
    const columns = this.#contenders.map((name) =>
      runs.filter(({ contender, figures }) => contender === name && figures).map(({ figures }) => figures),
    )
    const rows = [...new Set(columns.flat().flatMap(Object.keys))]
    const lines = [
      [title, ...this.#contenders],
      ['---', ...columns.map(() => '---')],
      ...rows.map((row) => [row, ...columns.map((column) => cellOf(column.map((figures) => figures[row])))]),
    ]
    return [
      ...lines.map((cells) => `| ${cells.join(' | ')} |`),
      '',
      `Medians, with the range in brackets. Rounds: ${columns.map(({ length }) => length).join(', ')}.`,
      ...runs
        .filter(({ error }) => error !== undefined)
        .map(({ contender, round, error }) => `${contender} failed in round ${round + 1}: ${error}`),
    ].join('\n')
  }
}

function cellOf(figures) {
  const known = figures.filter((figure) => figure !== null && figure !== undefined)
  if (known.length === 0) return '-'
  if (Array.isArray(known[0])) return known[0].map((_, i) => cellOf(known.map((list) => list[i]))).join(' / ')
  const range = known.length > 1 ? ` (${textOf(Math.min(...known))} to ${textOf(Math.max(...known))})` : ''
  const p95 = known.toSorted((a, b) => a - b)[Math.ceil(0.95 * known.length) - 1]
  return textOf(median(known)) + range + (known.length >= P95_ROUNDS_MIN ? `, p95 ${textOf(p95)}` : '')
}

const textOf = (number) =>
  number.toLocaleString('en-US', { maximumFractionDigits: number >= 100 ? 0 : number >= 10 ? 1 : 2 })
