// Outcome of loading the configuration.

import { withoutSecrets } from '../../base/index.ts'
import type { LogFields } from '../../env/index.ts'
import type { LoggingConfig, ServerConfig } from './server-config.ts'

/** Log line to write as soon as its logger exists. */
export interface DeferredLogLine {
  readonly level: 'debug' | 'info' | 'warn' | 'error' | 'panic' | 'fatal'
  readonly message: string
  readonly fields: LogFields
}

/** Outcome of a valid configuration: the server should start. */
export interface RunOutcome {
  readonly kind: 'run'
  readonly config: ServerConfig
  /** Lines for standard error in JSON, regardless of the log flags. */
  readonly earlyLines: readonly DeferredLogLine[]
  /** Lines for the configured logger, in order and before all others. */
  readonly lines: readonly DeferredLogLine[]
}

/** Outcome that ends the process. The caller writes `earlyLines`, `lines`, `stderr` and `stdout`, in that order. */
export interface ExitOutcome {
  readonly kind: 'exit'
  readonly code: number
  readonly earlyLines: readonly DeferredLogLine[]
  /** Logger for `lines`; undefined uses standard error in JSON. */
  readonly logging: LoggingConfig | undefined
  readonly lines: readonly DeferredLogLine[]
  readonly stderr: string
  readonly stdout: string
  /** `stderr` without the usage text that follows the error of a flag. */
  readonly reason: string
  /** Set if the command line has a value that its flag does not take. */
  readonly invalidValue: InvalidValue | undefined
}

export interface InvalidValue {
  readonly flag: string
  readonly isBoolean: boolean
  /** The value, as it may be shown. */
  readonly value: string
  readonly error: string
}

export type ConfigOutcome = RunOutcome | ExitOutcome

export const line = (level: DeferredLogLine['level'], message: string, fields: LogFields = {}): DeferredLogLine => ({
  level,
  message,
  fields,
})

export const exit = (code: number, what: Partial<Omit<ExitOutcome, 'kind' | 'code'>>): ExitOutcome => ({
  kind: 'exit',
  code,
  earlyLines: what.earlyLines ?? [],
  logging: what.logging,
  lines: what.lines ?? [],
  stderr: withoutSecrets(what.stderr ?? ''),
  stdout: what.stdout ?? '',
  reason: withoutSecrets(what.reason ?? what.stderr ?? ''),
  invalidValue: what.invalidValue,
})
