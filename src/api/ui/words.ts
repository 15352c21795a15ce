// Formats values for display.

import type { Quantile } from './latency.ts'

export { type Release, bytesText, durationText, versionText } from '../status/index.ts'

const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 })
const precise = new Intl.NumberFormat('en', { maximumSignificantDigits: 2 })

export const NO_VALUE_TEXT = '–'

export const countText = (value: number): string => whole.format(value)

/** Formats a number with two significant digits below 10, and as a whole number otherwise. */
export const shortNumberText = (value: number): string => (value < 10 ? precise.format(value) : whole.format(value))

export const secondsText = (seconds: number): string =>
  seconds < 1 ? `${shortNumberText(seconds * 1000)} ms` : `${shortNumberText(seconds)} s`

const SIGNS = { below: '< ', within: '', above: '> ' } as const

export const quantileText = (quantile: Quantile | undefined): string =>
  quantile === undefined ? NO_VALUE_TEXT : SIGNS[quantile.side] + secondsText(quantile.seconds)

export const clockText = (atMs: number): string => new Date(atMs).toLocaleTimeString([], { hour12: false })

/** Returns the time of day, with the date if it is not today's. */
export const timeText = (atMs: number, nowMs: number): string => {
  const [then, now] = [atMs, nowMs].map((ms) => new Date(ms).toLocaleDateString())
  return then === now ? clockText(atMs) : `${then} ${clockText(atMs)}`
}

export const capitalized = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1)

export const listText = (names: readonly string[]): string =>
  names.length < 2 ? (names[0] ?? '') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`
