import type { LogEntry, LogHardState, LogSnapshot, LogStorage } from '../../env/index.js'
import type { Index } from '../../base/index.js'
import type { RequestTraces } from './request-traces.js'

/** Log storage that reports its writes to `traces`. */
export class TracedLog implements LogStorage {
  readonly #log: LogStorage
  readonly #traces: RequestTraces

  constructor(log: LogStorage, traces: RequestTraces) {
    this.#log = log
    this.#traces = traces
  }

  append(hardState: LogHardState | undefined, entries: readonly LogEntry[]): Promise<void> {
    const written = this.#log.append(hardState, entries)
    this.#traces.onAppend(entries, written)
    return written
  }

  saveSnapshot(snapshot: LogSnapshot): Promise<void> {
    return this.#log.saveSnapshot(snapshot)
  }

  install(snapshot: LogSnapshot, hardState: LogHardState | undefined, entries: readonly LogEntry[]): Promise<void> {
    return this.#log.install(snapshot, hardState, entries)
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
