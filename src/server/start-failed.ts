// Errors of a failed start, with the log lines that report them.

import { type MemberId, errorText, hexId } from '../base/index.ts'
import { EntriesLost } from '../core/raft/index.ts'
import { DiskLost } from './guards/lost-disk.ts'
import { FileLocked, KeyRefused, type LogFields } from '../env/index.ts'
import { DataInconsistent, VersionTooLow } from '../member/index.ts'
import { ImportRefused } from './import/index.ts'
import { BboltCorrupt, OriginMismatch, WalCorrupt } from '../storage/index.ts'

/** An error that ends the start. Its message, fields and level become the final log line. */
export class StartFailed extends Error {
  override readonly name = 'StartFailed'
  readonly level: 'warn' | 'fatal' | 'panic'
  readonly fields: LogFields
  /** Message of a second log line with the same level. */
  readonly advice: string | undefined

  constructor(message: string, fields: LogFields = {}, level: StartFailed['level'] = 'fatal', advice?: string) {
    super(message)
    this.fields = fields
    this.level = level
    this.advice = advice
  }

  /** Whether another start may succeed by itself: a member whose data has diverged then rebuilds it. */
  get mayHeal(): boolean {
    return this.fields['error'] instanceof DataInconsistent
  }

  /** Exit code of the process: 2 for a panic, 1 for anything else, as in etcd. */
  get exitCode(): number {
    return this.level === 'panic' ? 2 : 1
  }
}

/** The discovery service of `--discovery-endpoints` does not admit this member to the cluster. */
export class DiscoveryFailed extends Error {
  override readonly name = 'DiscoveryFailed'
  readonly fields: LogFields

  constructor(cause: unknown, fields: LogFields) {
    super(errorText(cause), { cause })
    this.fields = fields
  }
}

/** etcd's error for a member that starts without data, although the running cluster knows that it has served before. */
export class AlreadyBootstrapped extends Error {
  readonly remedy: string

  constructor(id: MemberId, remedy: string) {
    super(`member ${hexId(id)} has already been bootstrapped`)
    this.remedy = remedy
  }
}

/** Advice for an embedded in-memory member that tries to rejoin its cluster after a restart. */
export const NEEDS_DATA_DIR =
  "a member in memory loses its data when it stops, and cannot rejoin: give it the option dataDir, and initialClusterState 'auto'"

/** Tells whether a member has ended because it lacks data that its cluster knows it had. */
export const isDataLost = (error: unknown): error is Error =>
  error instanceof AlreadyBootstrapped || error instanceof DiskLost || error instanceof EntriesLost

/** Converts any error of a start to a log line like etcd's, which says `discovery failed` for most causes. */
export function startFailure(error: unknown): StartFailed {
  if (error instanceof StartFailed) return error
  if (error instanceof KeyRefused) return new StartFailed('missing or wrong encryption key', { error })
  if (error instanceof WalCorrupt) return new StartFailed('failed to read WAL, cannot be repaired', { error })
  if (error instanceof ImportRefused || error instanceof BboltCorrupt) {
    return new StartFailed('failed to import etcd data', { error })
  }
  if (error instanceof OriginMismatch) return new StartFailed('the data and the WAL do not belong together', { error })
  if (error instanceof FileLocked) return new StartFailed('failed to open WAL', { error })
  if (error instanceof DiscoveryFailed) {
    const advice = 'do not reuse discovery token; generate a new one to bootstrap a cluster'
    const text = 'failed to bootstrap; discovery token was already used'
    return new StartFailed(text, { ...error.fields, error }, 'warn', advice)
  }
  // This error is logged as the message itself, not in a field `error`.
  if (error instanceof VersionTooLow) return new StartFailed(error.message, {}, 'panic')
  const remedy = error instanceof AlreadyBootstrapped && { remedy: error.remedy }
  return new StartFailed('discovery failed', { error, ...remedy, event: 'start-failed' })
}
