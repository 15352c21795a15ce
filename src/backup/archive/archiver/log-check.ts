// Checks periodically that the archive still has all logs that its newest state needs. Writing does not reveal a loss:
// appends to an open file still succeed after the file was removed, or a disk was mounted over its directory.

import { type Clock, type Logger, pause } from '../../../env/index.ts'
import { Archive } from '../archive.ts'
import { findCoveringLogs, NotInArchive } from '../point-in-time.ts'
import { stoppableSource } from '../stoppable-source.ts'
import type { ArchiveFile, ArchiveSource } from '../store.ts'
import type { StoredLog } from './log-writer.ts'

const CHECK_EVERY_MS = 300_000

interface LogCheckOptions {
  readonly store: ArchiveSource
  readonly clock: Clock
  readonly logger: Logger
  readonly signal: AbortSignal
  readonly onLost: (timeline: string, reason: string) => void
}

export class MissingLogCheck {
  readonly #options: LogCheckOptions
  /** Names of the logs that the last check has listed, or that were written since. */
  readonly #known = new Set<string>()
  #end: (StoredLog & { readonly revision: number }) | undefined

  constructor(options: LogCheckOptions) {
    this.#options = options
  }

  noteDurable(revision: number, log: StoredLog): void {
    this.#known.add(log.name)
    this.#end = { ...log, revision }
  }

  /** Repeats the check until `signal` aborts. `logs` are the existing logs of the timeline that is being continued. */
  async run(logs: readonly ArchiveFile[]): Promise<void> {
    const { store, clock, logger, signal, onLost } = this.#options
    for (const { name } of logs) this.#known.add(name)
    for (;;) {
      await pause(clock, CHECK_EVERY_MS, signal)
      if (signal.aborted) return
      const end = this.#end
      if (end === undefined) continue
      try {
        await this.#check(end, end.revision)
      } catch (error) {
        if (signal.aborted) return
        if (error instanceof NotInArchive) onLost(end.timeline, error.message)
        else logger.warn('backup: cannot check the change logs', { place: store.location, error })
      }
    }
  }

  /**
   * Throws NotInArchive if a needed log is gone. A missing log may just have been pruned (`--keep`), so in that case
   * the remaining logs are read to see whether they still cover `revision`.
   */
  async #check(last: StoredLog, revision: number): Promise<void> {
    const { store, signal } = this.#options
    const expected = [...this.#known]
    const archive = await Archive.open(stoppableSource(store, signal))
    const timeline = archive.timelines.find(({ id }) => id === last.timeline)
    const listed = new Set(timeline?.logs.map(({ name }) => name))
    if (timeline === undefined || !listed.has(last.name))
      throw new NotInArchive(`${store.location}: ${last.name} is gone`)
    const gone = expected.filter((name) => !listed.has(name))
    const full = timeline.fulls.at(-1)
    if (gone.length > 0 && full !== undefined) await findCoveringLogs(archive, timeline, full, revision)
    for (const name of gone) this.#known.delete(name)
    for (const name of listed) this.#known.add(name)
  }
}
