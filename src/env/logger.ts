/**
 * Code of a log line that a program acts on, in its field `event`. The message is for people, and no code may match it.
 * `startMember` shows a warning only if it has an event or a field `remedy` (src/server/supervisor/log.ts).
 */
export type LogEvent =
  | 'peer-down'
  | 'no-quorum'
  | 'clock-drift'
  | 'slow-disk'
  | 'disk-full'
  | 'quota-exceeded'
  | 'low-memory'
  /** Data is corrupt, lost or another cluster's, or is repaired for that reason. */
  | 'data-at-risk'
  /** A cause of calls that stay refused. */
  | 'calls-refused'
  /** A setting is doubtful or ignored, or what it has switched on does not work. */
  | 'setting'
  /** The member waits with the fields `task` and `why`, and perhaps `code` (`EventHistory.waits`). */
  | 'waiting'
  | 'health-check-failed'
  | 'listener-failed'
  /** The field `error` says why. The message is etcd's, and fits few causes. */
  | 'start-failed'

export type LogFields = Readonly<Record<string, unknown>> & { readonly event?: LogEvent }

/** Structured log in etcd's format: a constant message and kebab-case fields. Errors go under `error`. */
export interface Logger {
  readonly debugEnabled: boolean
  debug(message: string, fields?: LogFields): void
  info(message: string, fields?: LogFields): void
  warn(message: string, fields?: LogFields): void
  error(message: string, fields?: LogFields): void
}

export const silentLogger: Logger = {
  debugEnabled: false,
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
}
