// Interfaces through which all parts record metrics. telemetry/metrics/ implements them.

export interface Counter {
  inc(by?: number): void
}

export interface Gauge {
  set(value: number): void
}

export interface Histogram {
  /** Takes seconds unless the metric's name says otherwise. */
  observe(value: number): void
}

export interface Metrics {
  counter(name: string, help: string): Counter
  gauge(name: string, help: string): Gauge
  /** Adds a gauge whose value is read when metrics are collected. */
  gaugeFrom(name: string, help: string, read: () => number): void
  histogram(name: string, help: string, buckets: readonly number[]): Histogram
}

/** Returns `n` histogram bounds: start, start*factor, and so on. Named as in Prometheus' client libraries. */
export const exponentialBuckets = (start: number, factor: number, n: number): readonly number[] =>
  Array.from({ length: n }, (_, i) => start * factor ** i)

/**
 * Metrics with labels: each function returns the instrument for one set of label values; keep it instead of requesting
 * it per use.
 */
export interface LabelledMetrics extends Metrics {
  counters(name: string, help: string, labels: readonly string[]): (...values: string[]) => Counter
  gauges(name: string, help: string, labels: readonly string[]): (...values: string[]) => Gauge
  histograms(
    name: string,
    help: string,
    buckets: readonly number[],
    labels: readonly string[],
  ): (...values: string[]) => Histogram
  /** Removes every series in which `label` has this value. Instruments that callers still hold count unseen. */
  forget(label: string, value: string): void
}

const nothing = { inc: () => undefined, set: () => undefined, observe: () => undefined }

export const noMetrics: LabelledMetrics = {
  counter: () => nothing,
  gauge: () => nothing,
  gaugeFrom: () => undefined,
  histogram: () => nothing,
  counters: () => () => nothing,
  gauges: () => () => nothing,
  histograms: () => () => nothing,
  forget: () => undefined,
}
