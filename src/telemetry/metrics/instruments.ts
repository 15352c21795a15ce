// Metric values, and their rendering in Prometheus' text format. A *cell* holds the value of one set of labels.
//
// prom-client is not used: it hashes the labels at every update (four per call), and blocks for 12 ms to render a
// member's metrics. Here label texts are built once, so an update costs nanoseconds and rendering a millisecond.

import type { Counter, Gauge, Histogram } from '../../env/index.ts'

/** Labels of a cell as text, without braces: `a="x",b="y"`; empty for none. */
type LabelText = string

export class ValueCell implements Counter, Gauge {
  value = 0
  /** If set, this is called at each scrape in place of reading `value`. For a counter it must never decrease. */
  read: (() => number) | undefined = undefined

  inc(by = 1): void {
    this.value += by
  }

  set(value: number): void {
    this.value = value
  }

  lines(name: string, labels: LabelText): string {
    return sample(name, labels, this.read === undefined ? this.value : this.read())
  }
}

export class HistogramCell implements Histogram {
  readonly bounds: readonly number[]
  /** Observations per bucket, not cumulative; the last one is beyond all bounds. */
  readonly #counts: Float64Array
  #sum = 0

  /** `bounds` are ascending. */
  constructor(bounds: readonly number[]) {
    this.bounds = bounds
    this.#counts = new Float64Array(bounds.length + 1)
  }

  observe(value: number): void {
    const bounds = this.bounds
    // Most observations are small and there are few bounds: a scan from the left is faster than a binary search.
    let i = 0
    while (i < bounds.length && value > bounds[i]!) i++
    this.#counts[i]! += 1
    this.#sum += value
  }

  /** Cumulative counts of observations by bound; the last one is the total. */
  get totals(): readonly number[] {
    let total = 0
    return Array.from(this.#counts, (count) => (total += count))
  }

  lines(name: string, labels: LabelText): string {
    const bucket = `${name}_bucket`
    const prefix = labels === '' ? '' : `${labels},`
    let text = ''
    let total = 0
    for (let i = 0; i < this.#counts.length; i++) {
      total += this.#counts[i]!
      const bound = i < this.bounds.length ? numberText(this.bounds[i]!) : '+Inf'
      text += sample(bucket, `${prefix}le="${bound}"`, total)
    }
    return text + sample(`${name}_sum`, labels, this.#sum) + sample(`${name}_count`, labels, total)
  }
}

/** Source of a summary's values when metrics are collected. */
export interface SummarySource {
  /** Sum and count of all observations so far; neither decreases. */
  readonly sum: number
  readonly count: number
  /** Returns the value that `share` of the period's observations do not exceed; 0 without any. */
  quantile(share: number): number
}

/** A summary whose quantiles are computed elsewhere. */
export class SummaryCell {
  readonly #shares: readonly number[]
  source: SummarySource | undefined = undefined

  /** `shares` are the quantiles to report, each in 0..1. */
  constructor(shares: readonly number[]) {
    this.#shares = shares
  }

  lines(name: string, labels: LabelText): string {
    const prefix = labels === '' ? '' : `${labels},`
    let text = ''
    for (const share of this.#shares) {
      text += sample(name, `${prefix}quantile="${share}"`, this.source?.quantile(share) ?? 0)
    }
    return (
      text +
      sample(`${name}_sum`, labels, this.source?.sum ?? 0) +
      sample(`${name}_count`, labels, this.source?.count ?? 0)
    )
  }
}

export type MetricCell = ValueCell | HistogramCell | SummaryCell

export interface FamilyDescription {
  readonly name: string
  readonly help: string
  readonly type: 'counter' | 'gauge' | 'histogram' | 'summary'
  readonly labelNames: readonly string[]
}

/** A metric with all its time series: one cell for each combination of label values. */
export class MetricFamily<C extends MetricCell> implements FamilyDescription {
  readonly name: string
  readonly help: string
  readonly type: FamilyDescription['type']
  readonly labelNames: readonly string[]
  readonly #create: () => C
  /** Positions in `labelNames` in display order: sorted by name, as in Go. */
  readonly #shown: readonly number[]
  /** Cells by label text. */
  readonly #cells = new Map<LabelText, C>()
  /** Sorted keys of `#cells`; undefined after one was added. */
  #order: readonly LabelText[] | undefined = undefined

  constructor({ name, help, type, labelNames }: FamilyDescription, create: () => C) {
    this.name = name
    this.help = help
    this.type = type
    this.labelNames = labelNames
    this.#create = create
    const byName = [...labelNames].sort()
    this.#shown = byName.map((label) => labelNames.indexOf(label))
    if (labelNames.length === 0) this.cell()
  }

  /** Returns the cell for these label values, in the order of `labelNames`; created by the first call. */
  cell(...values: string[]): C {
    const labels = this.#shown.map((i) => `${this.labelNames[i]}="${escapeLabel(values[i] ?? '')}"`).join(',')
    let cell = this.#cells.get(labels)
    if (cell === undefined) {
      this.#cells.set(labels, (cell = this.#create()))
      this.#order = undefined
    }
    return cell
  }

  forget(label: string, value: string): void {
    if (!this.labelNames.includes(label)) return
    const pair = `,${label}="${escapeLabel(value)}",`
    for (const labels of this.#cells.keys()) if (`,${labels},`.includes(pair)) this.#cells.delete(labels)
    this.#order = undefined
  }

  clear(): void {
    this.#cells.clear()
    this.#order = undefined
  }

  cells(): Iterable<C> {
    return this.#cells.values()
  }

  /** Renders nothing while there is no cell: a name without values would only confuse. */
  render(): string {
    if (this.#cells.size === 0) return ''
    let text = `# HELP ${this.name} ${escapeHelp(this.help)}\n# TYPE ${this.name} ${this.type}\n`
    this.#order ??= [...this.#cells.keys()].sort()
    for (const labels of this.#order) text += this.#cells.get(labels)?.lines(this.name, labels) ?? ''
    return text
  }
}

const sample = (name: string, labels: LabelText, value: number): string =>
  labels === '' ? `${name} ${numberText(value)}\n` : `${name}{${labels}} ${numberText(value)}\n`

const numberText = (value: number): string => {
  if (value === Infinity) return '+Inf'
  return value === -Infinity ? '-Inf' : `${value}`
}

const escapeHelp = (text: string): string => text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n')

const escapeLabel = (text: string): string => escapeHelp(text).replaceAll('"', '\\"')
