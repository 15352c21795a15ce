// The true content of the log: all entries passed to it, without those lost in a crash. The reference for everything
// that a member returns.
import { type Index, NO_INDEX } from '#src/base/index.js'
import type { LogEntry, LogHardState, LogSnapshot, LogStorage, RecoveredLog } from '#src/env/index.js'
import { raftpb } from '#src/proto/index.js'

export class TrueLog {
  /** Entries by index, from 1 on. */
  entries: LogEntry[] = []
  /** Snapshots saved so far. */
  snapshots = 0

  append(entries: readonly LogEntry[]): void {
    const first = entries[0]?.index
    if (first !== undefined) this.entries.splice(first - 1, Infinity, ...entries)
  }

  /**
   * Compares the true log with the log found by a restart, and drops lost entries.
   * @returns a description of an error in the log itself, if any.
   */
  recover({ snapshot, entries }: RecoveredLog): string | undefined {
    const base = snapshot?.index ?? NO_INDEX
    for (const entry of entries) {
      const appended = this.entries[entry.index - 1]
      if (appended === undefined || describeEntry(appended) !== describeEntry(entry))
        return `entry ${entry.index} was never appended`
    }
    const last = entries.at(-1)?.index ?? base
    if (last < base || this.entries.length < base) return `a snapshot at ${base} in a log of ${this.entries.length}`
    this.entries = this.entries.slice(0, last)
    return undefined
  }
}

const describeEntry = ({ type, term, index, data }: LogEntry): string =>
  `${index}@${term} ${type} ${Buffer.from(data).toString('latin1')}`

/** Returns an entry in the form that raft passes to the state machine. */
export const entryOf = ({ type, term, index, data }: LogEntry): raftpb.Entry =>
  Object.assign(new raftpb.Entry(), { type, term, index, data })

/** Records everything that passes to `log` in the true log. */
export class RecordingLog implements LogStorage {
  readonly #log: LogStorage
  readonly #trueLog: TrueLog
  readonly #onAppend: (entries: readonly LogEntry[]) => void

  constructor(log: LogStorage, trueLog: TrueLog, onAppend: (entries: readonly LogEntry[]) => void) {
    this.#log = log
    this.#trueLog = trueLog
    this.#onAppend = onAppend
  }

  append(hardState: LogHardState | undefined, entries: readonly LogEntry[]): Promise<void> {
    this.#trueLog.append(entries)
    this.#onAppend(entries)
    return this.#log.append(hardState, entries)
  }

  async saveSnapshot(snapshot: LogSnapshot): Promise<void> {
    await this.#log.saveSnapshot(snapshot)
    this.#trueLog.snapshots++
  }

  async install(
    snapshot: LogSnapshot,
    hardState: LogHardState | undefined,
    entries: readonly LogEntry[],
  ): Promise<void> {
    this.#trueLog.append(entries)
    this.#onAppend(entries)
    await this.#log.install(snapshot, hardState, entries)
    this.#trueLog.snapshots++
  }

  release(index: Index): Promise<void> {
    return this.#log.release(index)
  }

  purge(maxSegments: number, maxSnapshots: number): Promise<void> {
    return this.#log.purge(maxSegments, maxSnapshots)
  }

  close(): Promise<void> {
    return this.#log.close()
  }
}
