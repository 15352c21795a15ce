// Measures the delay of this process' event loop.

import { monitorEventLoopDelay } from 'node:perf_hooks'
import type { LoopDelay } from '../env/index.js'

/**
 * Period of the timer whose delay is recorded. A stall may be measured shorter by up to this time; waking an idle
 * process 200 times a second costs a thousandth of a core.
 */
const RESOLUTION_MS = 5
const NANOSECONDS = 1e9

export const loopDelay = (): LoopDelay => {
  const histogram = monitorEventLoopDelay({ resolution: RESOLUTION_MS })
  histogram.enable()
  // The recorded value is the time between two firings, so an idle loop gives zero.
  const seconds = (nanoseconds: number): number =>
    histogram.count === 0 ? 0 : Math.max(0, nanoseconds - RESOLUTION_MS * 1e6) / NANOSECONDS
  return {
    get count() {
      return histogram.count
    },
    get meanSeconds() {
      return seconds(histogram.mean)
    },
    get maxSeconds() {
      return seconds(histogram.max)
    },
    quantileSeconds: (share) => seconds(histogram.percentile(share * 100)),
    reset: () => histogram.reset(),
    close: () => void histogram.disable(),
  }
}
