// Support for tests of metrics.

import type { LoopDelay } from '#src/env/index.ts'

/**
 * Returns the sum of the series that match `series`: a name, with some or all of their labels in braces. NaN if there
 * is none, so that no comparison holds for a metric that has gone.
 */
export function metricIn(text: string, series: string): number {
  const [name, ...labels] = series.match(/^\w+|\w+="[^"]*"/g)!
  const values = [...text.matchAll(new RegExp(`^${name}(\\{.*\\})? (\\S+)$`, 'gm'))]
    .filter(([, all = '']) => labels.every((label) => all.includes(label)))
    .map(([, , value]) => Number(value))
  return values.length === 0 ? NaN : values.reduce((sum, value) => sum + value)
}

export const stillLoop: LoopDelay = {
  count: 0,
  meanSeconds: 0,
  maxSeconds: 0,
  quantileSeconds: () => 0,
  reset: () => undefined,
  close: () => undefined,
}
