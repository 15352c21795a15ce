// A log in memory, for members without a disk. It survives a restart of the member within the same process.

import { type Index, NO_INDEX, NO_MEMBER, NO_TERM } from '../../base/index.ts'
import {
  type LogEntry,
  type LogHardState,
  type LogProvider,
  type LogSnapshot,
  type LogStorage,
  type RecoveredLog,
  WalFailed,
} from '../../env/index.ts'
import type { Metadata } from '../format/messages.ts'
import type { MemoryDisk } from './memory-disk.ts'

/** Maximum number of entries that one `read` returns. */
const READ_ENTRIES = 1024
/** Estimated memory of an entry, not counting its data. */
const ENTRY_BYTES = 200

/** The content of the log, which outlives each `MemoryLog` that opens it. */
class LogState {
  readonly ids: Metadata
  hardState: LogHardState = { term: NO_TERM, vote: NO_MEMBER, commit: NO_INDEX }
  /** Entries with consecutive indexes; the first may have any index. */
  entries: LogEntry[] = []
  /** For each entry, the size of all that were appended before it. */
  #bytesBefore: number[] = []
  #bytes = 0
  snapshot: LogSnapshot | undefined

  constructor({ memberId, clusterId }: Metadata) {
    this.ids = { memberId, clusterId }
  }

  append(hardState: LogHardState | undefined, entries: readonly LogEntry[]): void {
    if (hardState !== undefined) this.hardState = hardState
    if (entries.length === 0) return
    const first = this.entries[0]?.index ?? entries[0]!.index
    this.entries.length = Math.max(0, Math.min(this.entries.length, entries[0]!.index - first))
    this.#bytesBefore.length = this.entries.length
    for (const entry of entries) {
      this.entries.push(entry)
      this.#bytesBefore.push(this.#bytes)
      this.#bytes += ENTRY_BYTES + entry.data.length
    }
  }

  /** Returns the position of the entry at `index`; negative when it is gone. */
  positionOf(index: number): number {
    return index - (this.entries[0]?.index ?? (this.snapshot?.index ?? 0) + 1)
  }

  bytesFrom(pos: number): number {
    return this.#bytes - (this.#bytesBefore[pos] ?? this.#bytes)
  }

  dropUpTo(index: number): void {
    const pos = this.positionOf(index + 1)
    if (pos <= 0) return
    this.entries = this.entries.slice(pos)
    this.#bytesBefore = this.#bytesBefore.slice(pos)
  }
}

/** The log, opened for one run of the member. */
class MemoryLog implements LogStorage {
  readonly #state: LogState
  readonly #disk: MemoryDisk
  #lastWrite: Promise<void> | undefined
  #keptAfter = Infinity
  #isClosed = false

  constructor(state: LogState, disk: MemoryDisk) {
    this.#state = state
    this.#disk = disk
  }

  async append(hardState: LogHardState | undefined, entries: readonly LogEntry[]): Promise<void> {
    this.#open().append(hardState, entries)
    if (entries.length > 0) this.#lastWrite = this.#disk.written()
    // A hard state alone need not be durable (`LogStorage`), but Raft stops if it overtakes an earlier write.
    await this.#lastWrite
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
    this.#lastWrite = this.#disk.written()
    await this.#lastWrite
  }

  async release(index: Index): Promise<void> {
    this.#open().dropUpTo(Math.min(index, this.#keptAfter))
  }

  keepAfter(index: Index | undefined): void {
    this.#keptAfter = index ?? Infinity
  }

  bytesAfter(index: Index): number | undefined {
    const pos = this.#state.positionOf(index + 1)
    return pos < 0 ? undefined : this.#state.bytesFrom(pos)
  }

  async read(from: Index): Promise<readonly LogEntry[]> {
    const pos = this.#state.positionOf(from)
    return pos < 0 ? [] : this.#state.entries.slice(pos, pos + READ_ENTRIES)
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
