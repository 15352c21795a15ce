// Formats numbers for display.

import type { Quantile } from './latency.js'

const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 })
const precise = new Intl.NumberFormat('en', { maximumSignificantDigits: 2 })

export const NOTHING = '–'

export const countText = (value: number): string => whole.format(value)

/** Two digits below ten, whole numbers above. */
export const shortText = (value: number): string => (value < 10 ? precise.format(value) : whole.format(value))

const UNITS = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB']

export const bytesText = (bytes: number): string => {
  let [value, unit] = [bytes, 0]
  for (; value >= 1024 && unit < UNITS.length - 1; unit++) value /= 1024
  return `${unit === 0 ? value : shortText(value)} ${UNITS[unit]}`
}

export const secondsText = (seconds: number): string =>
  seconds < 1 ? `${shortText(seconds * 1000)} ms` : `${shortText(seconds)} s`

const SIGNS = { below: '< ', within: '', above: '> ' } as const

export const quantileText = (quantile: Quantile | undefined): string =>
  quantile === undefined ? NOTHING : SIGNS[quantile.side] + secondsText(quantile.seconds)

/** Returns only the largest unit: `3 days`. */
export const spanText = (seconds: number): string => {
  for (const [name, length] of [
    ['day', 86_400],
    ['hour', 3600],
    ['minute', 60],
  ] as const) {
    const count = Math.floor(seconds / length)
    if (count > 0) return `${count} ${name}${count === 1 ? '' : 's'}`
  }
  return 'under a minute'
}

export const clockText = (atMs: number): string => new Date(atMs).toLocaleTimeString([], { hour12: false })

/** With the date if it was not today. */
export const momentText = (atMs: number, nowMs: number): string => {
  const [then, now] = [atMs, nowMs].map((ms) => new Date(ms).toLocaleDateString())
  return then === now ? clockText(atMs) : `${then} ${clockText(atMs)}`
}

export const listText = (names: readonly string[]): string =>
  names.length < 2 ? (names[0] ?? '') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`
