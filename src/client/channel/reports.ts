// Tells the program what its locks, elections, watches and maps do in the background, so that none of them waits or
// repeats in silence.

import { asError, errorText } from '../../base/index.ts'
import type { ClientEvent, ReportEvent } from '../api.ts'
import { needsOperator } from '../link/error-kinds.ts'

export type Report = (event: Omit<ReportEvent, 'endpoint' | 'error'> & { readonly error: unknown }) => void

/** Passes reports to `onEvent`. Without it, those of the level `warn` become warnings of the process. */
export const reportTo = (onEvent: ((event: ClientEvent) => void) | undefined, inUse: () => string): Report => {
  if (onEvent === undefined) {
    return ({ level, message }) => (level === 'warn' ? process.emitWarning(`etcd client: ${message}`) : undefined)
  }
  // An error of the hook becomes an unhandled rejection, and does not leave a lock half released.
  return (event) => void (async () => onEvent({ ...event, error: asError(event.error), endpoint: inUse() }))()
}

/** Time for which an operation reports the same refusal only once. */
const REPEAT_MS = 60_000

/** Returns a function that gets each error which an operation outlasts, and reports those that need an operator. */
export const refusalReporter = (
  { report, clock }: { readonly report: Report; readonly clock: { monotonicMs(): number } },
  subject: string,
  name: string,
): ((error: unknown) => void) => {
  let last = { text: '', atMs: 0 }
  return (error) => {
    const [text, atMs] = [errorText(error), clock.monotonicMs()]
    if (!needsOperator(error) || (text === last.text && atMs - last.atMs < REPEAT_MS)) return
    last = { text, atMs }
    const message = `${subject} ${name} is refused, and tries again: ${text}`
    report({ type: 'blocked', level: 'warn', name, message, error })
  }
}
