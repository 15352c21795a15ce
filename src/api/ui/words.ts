// Formats values for display. Sizes, durations and versions look as in `quorate status`; a test compares the two.

import type { Quantile } from './latency.js'

const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 })
const precise = new Intl.NumberFormat('en', { maximumSignificantDigits: 2 })

export const NOTHING = '–'

export const countText = (value: number): string => whole.format(value)

/** Two digits below ten, whole numbers above. */
export const shortText = (value: number): string => (value < 10 ? precise.format(value) : whole.format(value))

const UNITS = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB']

export const bytesText = (bytes: number): string => {
  if (bytes === 1) return '1 byte'
  let [value, unit] = [bytes, 0]
  for (; value >= 1024 && unit < UNITS.length - 1; unit++) value /= 1024
  return `${value.toLocaleString('en', { maximumFractionDigits: value < 10 ? 1 : 0 })} ${UNITS[unit]}`
}

export interface Release {
  /** Program that the member runs, if it is known. */
  readonly program?: 'quorate' | 'etcd' | undefined
  /** Release of quorate; older releases do not report it. */
  readonly build?: { readonly version: string; readonly commit: string } | undefined
  /** Version of etcd that the member reports to clients. */
  readonly version?: string | undefined
}

/** Returns an empty text if nothing is known. */
export function versionText({ program, build, version = '' }: Release): string {
  if (build !== undefined) return `quorate ${build.version} (${build.commit})`
  if (program === 'quorate') return 'quorate (older release)'
  return program === 'etcd' && version !== '' ? `etcd ${version}` : version
}

export const secondsText = (seconds: number): string =>
  seconds < 1 ? `${shortText(seconds * 1000)} ms` : `${shortText(seconds)} s`

const SIGNS = { below: '< ', within: '', above: '> ' } as const

export const quantileText = (quantile: Quantile | undefined): string =>
  quantile === undefined ? NOTHING : SIGNS[quantile.side] + secondsText(quantile.seconds)

export function durationText(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1000))
  if (!Number.isFinite(seconds)) return 'some time'
  if (seconds < 120) return `${seconds} s`
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`
  return seconds < 172_800 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86_400)} days`
}

export const clockText = (atMs: number): string => new Date(atMs).toLocaleTimeString([], { hour12: false })

/** Returns the time of day, with the date if it is not today's. */
export const timeText = (atMs: number, nowMs: number): string => {
  const [then, now] = [atMs, nowMs].map((ms) => new Date(ms).toLocaleDateString())
  return then === now ? clockText(atMs) : `${then} ${clockText(atMs)}`
}

export const listText = (names: readonly string[]): string =>
  names.length < 2 ? (names[0] ?? '') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`
