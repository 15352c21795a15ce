// Helpers of this directory's tests.

import { type Platform, UNKNOWN_PLATFORM, loadConfig } from '#src/server/config/load-config.ts'
import type { ConfigOutcome, ExitOutcome, DeferredLogLine, RunOutcome } from '#src/server/config/outcome.ts'

const noFiles = (path: string): Uint8Array => {
  throw new Error(`open ${path}: no such file or directory`)
}

export interface Given {
  readonly argv?: readonly string[]
  readonly env?: NodeJS.ProcessEnv
  /** Content of the configuration file `c.yml`; if set, the file is used. */
  readonly file?: string | Uint8Array
  readonly platform?: Partial<Platform>
}

export const load = ({ argv = [], env = {}, file, platform = {} }: Given): ConfigOutcome =>
  loadConfig(
    file === undefined ? argv : [...argv, '--config-file', 'c.yml'],
    env,
    file === undefined ? noFiles : () => (typeof file === 'string' ? Buffer.from(file) : file),
    { ...UNKNOWN_PLATFORM, ...platform },
  )

export const mustRun = (given: Given): RunOutcome => {
  const outcome = load(given)
  if (outcome.kind !== 'run') throw new Error(`exited: ${JSON.stringify(outcome)}`)
  return outcome
}

export const mustExit = (given: Given): ExitOutcome => {
  const outcome = load(given)
  if (outcome.kind !== 'exit') throw new Error('did not exit')
  return outcome
}

/** Error in the line `failed to verify flags`, or in the fatal line of a start. */
export const errorOf = (given: Given): unknown => {
  const { lines } = mustExit(given)
  const last = lines.findLast(({ message }) => message === 'failed to verify flags' || message === 'discovery failed')
  return last?.fields['error'] ?? lines.at(-1)?.message
}

export const messages = (lines: readonly DeferredLogLine[]): string[] =>
  lines.map(({ level, message }) => `${level} ${message}`)
