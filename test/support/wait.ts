// Bounded waits in real time, for tests of real processes and sockets.
import { setTimeout as delay } from 'node:timers/promises'
import { HANG_MS } from '#support/hang.ts'

export { HANG_MS, delay }

const PAUSE_MS = 10
/** An asynchronous probe asks a server or starts a program, so the pause after it grows up to this. */
const PAUSE_MS_MAX = 150

export interface WaitOptions {
  readonly timeoutMs?: number
  /** Fixed pause between two probes. */
  readonly intervalMs?: number
  /** Returns details for the error. */
  readonly detail?: () => string
}

/**
 * Calls `probe` until it returns something other than undefined or false, and returns that.
 * @throws after `timeoutMs`, with `what` and the text of `detail`.
 */
export const waitFor = async <T>(
  what: string,
  probe: () => T | undefined | false | Promise<T | undefined | false>,
  { timeoutMs = HANG_MS, intervalMs, detail = () => '' }: WaitOptions = {},
): Promise<T> => {
  const deadline = performance.now() + timeoutMs
  for (let attempt = 1; ; attempt++) {
    const result = probe()
    const found = await result
    if (found !== undefined && found !== false) return found
    if (performance.now() >= deadline) throw new Error(`no ${what} within ${timeoutMs} ms ${detail()}`)
    await delay(intervalMs ?? (result instanceof Promise ? Math.min(attempt * PAUSE_MS, PAUSE_MS_MAX) : PAUSE_MS))
  }
}

/** Waits until the log of a process contains `text`. */
export const waitForLog = (
  process: { readonly log: string },
  text: string | RegExp,
  timeoutMs = HANG_MS,
): Promise<boolean> =>
  waitFor(
    `"${text}" in the log`,
    () => (typeof text === 'string' ? process.log.includes(text) : text.test(process.log)),
    {
      timeoutMs,
      detail: () => `\n${process.log.slice(-4000)}`,
    },
  )

/** Returns `promise`, or rejects with `what` after `timeoutMs`. */
export const within = async <T>(what: string, timeoutMs: number, promise: Promise<T>): Promise<T> => {
  let timer: NodeJS.Timeout | undefined
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`${what}: not within ${timeoutMs} ms`)), timeoutMs)
  })
  try {
    return await Promise.race([promise, late])
  } finally {
    clearTimeout(timer)
  }
}
