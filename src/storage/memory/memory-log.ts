// A log in memory, for members without a disk. It survives a restart of the member within the same process.

import { type Index, NO_INDEX, NO_MEMBER, NO_TERM } from '../../base/index.js'
import {
  type LogEntry,
  type LogHardState,
  type LogProvider,
  type LogSnapshot,
  type LogStorage,
  type RecoveredLog,
  WalFailed,
} from '../../env/index.js'
import type { Metadata } from '../format/messages.js'
import type { MemoryDisk } from './memory-disk.js'

/** Entries and state that are still needed. */
class LogState {
  readonly ids: Metadata
  hardState: LogHardState = { term: NO_TERM, vote: NO_MEMBER, commit: NO_INDEX }
  /** Consecutive, starting at any index. */
  entries: LogEntry[] = []
  snapshot: LogSnapshot | undefined

  constructor({ memberId, clusterId }: Metadata) {
    this.ids = { memberId, clusterId }
  }

  append(hardState: LogHardState | undefined, entries: readonly LogEntry[]): void {
    if (hardState !== undefined) this.hardState = hardState
    if (entries.length === 0) return
    const first = this.entries[0]?.index ?? entries[0]!.index
    this.entries.length = Math.max(0, Math.min(this.entries.length, entries[0]!.index - first))
    this.entries.push(...entries)
  }

  dropUpTo(index: Index): void {
    const first = this.entries[0]?.index
    if (first !== undefined && first <= index) this.entries = this.entries.slice(index - first + 1)
  }
}

/** The log, opened for one run of the member. */
class MemoryLog implements LogStorage {
  readonly #state: LogState
  readonly #disk: MemoryDisk
  #isClosed = false

  constructor(state: LogState, disk: MemoryDisk) {
    this.#state = state
    this.#disk = disk
  }

  async append(hardState: LogHardState | undefined, entries: readonly LogEntry[]): Promise<void> {
    this.#open().append(hardState, entries)
    // A hard state alone need not be durable (`LogStorage`).
    if (entries.length > 0) await this.#disk.written()
  }

  async saveSnapshot(snapshot: LogSnapshot): Promise<void> {
    this.#open().snapshot = snapshot
  }

  async install(
    snapshot: LogSnapshot,
    hardState: LogHardState | undefined,
    entries: readonly LogEntry[],
  ): Promise<void> {
    const state = this.#open()
    state.snapshot = snapshot
    state.entries = []
    state.append(hardState, entries)
    await this.#disk.written()
  }

  async release(index: Index): Promise<void> {
    this.#open().dropUpTo(index)
  }

  async purge(): Promise<void> {}

  async close(): Promise<void> {
    this.#isClosed = true
  }

  #open(): LogState {
    if (this.#isClosed) throw new WalFailed('the log is closed')
    return this.#state
  }
}

export class MemoryLogs implements LogProvider {
  readonly #disk: MemoryDisk
  #state: LogState | undefined

  constructor(disk: MemoryDisk) {
    this.#disk = disk
  }

  async exists(): Promise<boolean> {
    return this.#state !== undefined
  }

  async create(ids: Metadata): Promise<LogStorage> {
    this.#state = new LogState(ids)
    return new MemoryLog(this.#state, this.#disk)
  }

  async open(): Promise<{ log: LogStorage; recovered: RecoveredLog }> {
    const state = this.#state!
    const { ids, hardState, snapshot, entries } = state
    const after = snapshot?.index ?? NO_INDEX
    const recovered = { ...ids, hardState, snapshot, entries: entries.filter(({ index }) => index > after) }
    return { log: new MemoryLog(state, this.#disk), recovered }
  }
}
