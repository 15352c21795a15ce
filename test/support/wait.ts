// Bounded waits in real time, for tests of real processes and sockets.
import { setTimeout as delay } from 'node:timers/promises'

export { delay }

/** Limit that only ends a hang: no machine is so slow that a step of a test takes this long. */
export const HANG_MS = 120_000

export interface WaitOptions {
  readonly timeoutMs?: number
  readonly intervalMs?: number
  /** Returns details for the error. */
  readonly detail?: () => string
}

/**
 * Calls `probe` every `intervalMs` until it returns something other than undefined or false, and returns that.
 * @throws after `timeoutMs`, with `what` and the text of `detail`.
 */
export const waitFor = async <T>(
  what: string,
  probe: () => T | undefined | false | Promise<T | undefined | false>,
  { timeoutMs = HANG_MS, intervalMs = 10, detail = () => '' }: WaitOptions = {},
): Promise<T> => {
  const deadline = Date.now() + timeoutMs
  for (;;) {
    const found = await probe()
    if (found !== undefined && found !== false) return found
    if (Date.now() >= deadline) throw new Error(`no ${what} within ${timeoutMs} ms ${detail()}`)
    await delay(intervalMs)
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
