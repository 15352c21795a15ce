// Parses Prometheus' text format, as served by /metrics.

export type Labels = Readonly<Record<string, string>>

export interface MetricSample {
  readonly labels: Labels
  readonly value: number
}

/** Cumulative counts by bound, ascending; the last bound is infinite. */
export interface Buckets {
  readonly bounds: readonly number[]
  readonly counts: readonly number[]
}

const LINE = /^([\w:]+)(?:\{(.*)\})? (\S+)/
const LABEL = /(\w+)="((?:[^"\\]|\\.)*)"/g

export class MetricsText {
  readonly #families = new Map<string, MetricSample[]>()

  constructor(text: string) {
    for (const line of text.split('\n')) {
      const [, name, labels = '', value] = LINE.exec(line) ?? []
      if (name === undefined) continue
      const family = this.#families.get(name)
      const sample = { labels: labelsOf(labels), value: numberOf(value ?? '') }
      if (family === undefined) this.#families.set(name, [sample])
      else family.push(sample)
    }
  }

  /** Returns the samples with all of `labels`. */
  samples(name: string, labels: Labels = {}): readonly MetricSample[] {
    const wanted = Object.entries(labels)
    return (this.#families.get(name) ?? []).filter((sample) =>
      wanted.every(([key, text]) => sample.labels[key] === text),
    )
  }

  /** Returns the sum of all samples with these labels; 0 without any. */
  total(name: string, labels?: Labels): number {
    return this.samples(name, labels).reduce((sum, { value }) => sum + value, 0)
  }

  /** Returns the sum of all histograms with these labels. */
  histogram(name: string, labels?: Labels): Buckets {
    const counts = new Map<number, number>()
    for (const { labels: own, value } of this.samples(`${name}_bucket`, labels)) {
      const bound = numberOf(own['le'] ?? '')
      counts.set(bound, (counts.get(bound) ?? 0) + value)
    }
    const sorted = [...counts].sort(([a], [b]) => a - b)
    return { bounds: sorted.map(([bound]) => bound), counts: sorted.map(([, count]) => count) }
  }
}

const labelsOf = (text: string): Labels => {
  const pairs = [...text.matchAll(LABEL)].map(([, name = '', value = '']) => [name, unescaped(value)] as const)
  return Object.fromEntries(pairs)
}

const unescaped = (text: string): string =>
  text.replace(/\\(.)/g, (_all, character: string) => (character === 'n' ? '\n' : character))

const numberOf = (text: string): number => (text === '+Inf' ? Infinity : text === '-Inf' ? -Infinity : Number(text))
