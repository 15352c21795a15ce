// Test support for this directory and for simulations: a log in memory, and waiters and loggers that record their
// calls.

import { type ClusterId, type Index, type MemberId, NO_INDEX, NO_MEMBER, NO_TERM } from '#src/base/index.ts'
import { MEMBER, PeerUnavailable, type PlanDatabaseFile } from '#src/env/index.ts'
import type {
  LogEntry,
  LogHardState,
  LogProvider,
  LogSnapshot,
  LogStorage,
  Logger,
  PeerEndpoint,
  PeerNetwork,
  QueryMethod,
  RecoveredLog,
  Status,
} from '#src/env/index.ts'
import type { etcdserverpb } from '#src/proto/index.ts'
import type { MemberApi } from '#src/member/api.ts'

/** Writes a database file as text: a chunk for each row, then `end`. */
export const planTextFile: PlanDatabaseFile = async (buckets) => {
  let sizeBytes = 0
  const note = (keyBytes: number, valueBytes: number): void => void (sizeBytes += keyBytes + valueBytes)
  for (const { measure, rows } of buckets) {
    if (measure !== undefined) await measure(note)
    else for await (const slice of rows()) for (const { key, value } of slice) note(key.length, value.length)
  }
  async function* chunks(): AsyncGenerator<Uint8Array> {
    for (const { rows } of buckets)
      for await (const slice of rows()) for (const { key, value } of slice) yield Buffer.concat([key, value])
    yield Buffer.from('end')
  }
  return { sizeBytes, chunks }
}

/** A log in memory. Appends complete by themselves, or one by one while `isHeld`. */
export class MemoryLog implements LogStorage {
  hardState: LogHardState = { term: NO_TERM, vote: NO_MEMBER, commit: NO_INDEX }
  entries: LogEntry[] = []
  snapshot: LogSnapshot | undefined
  /** Calls in order. */
  readonly calls: string[] = []
  keptAfter: Index | undefined
  isHeld = false
  isClosed = false
  /** When set, every later call throws it. */
  failure: Error | undefined
  readonly #held: (() => void)[] = []

  async append(hardState: LogHardState | undefined, entries: readonly LogEntry[]): Promise<void> {
    this.calls.push(`append ${entries.length}`)
    await this.#turn()
    if (hardState !== undefined) this.hardState = hardState
    const first = entries[0]?.index
    if (first !== undefined) this.entries.splice(first - 1, Infinity, ...entries)
  }

  async saveSnapshot(snapshot: LogSnapshot): Promise<void> {
    this.calls.push(`snapshot ${snapshot.index}`)
    await this.#turn()
    this.snapshot = snapshot
  }

  async install(
    snapshot: LogSnapshot,
    hardState: LogHardState | undefined,
    entries: readonly LogEntry[],
  ): Promise<void> {
    this.calls.push(`install ${snapshot.index}`)
    await this.#turn()
    this.snapshot = snapshot
    if (hardState !== undefined) this.hardState = hardState
    this.entries.length = snapshot.index
    this.entries.push(...entries)
  }

  async release(index: Index): Promise<void> {
    this.calls.push(`release ${index}`)
    await this.#turn()
  }

  async purge(maxSegments: number, maxSnapshots: number): Promise<void> {
    this.calls.push(`purge ${maxSegments} ${maxSnapshots}`)
    await this.#turn()
  }

  keepAfter(index: Index | undefined): void {
    this.keptAfter = index
  }

  bytesAfter(index: Index): number {
    return this.entries.slice(index).reduce((sum, { data }) => sum + data.length, 0)
  }

  async read(from: Index): Promise<readonly LogEntry[]> {
    return this.entries.slice(from - 1, from + 199)
  }

  async close(): Promise<void> {
    this.calls.push('close')
    this.isClosed = true
  }

  /** Completes held appends, and lets later ones complete by themselves. */
  resume(): void {
    this.isHeld = false
    for (const resolve of this.#held.splice(0)) resolve()
  }

  async #turn(): Promise<void> {
    if (this.isHeld) await new Promise<void>((resolve) => this.#held.push(resolve))
    else await Promise.resolve()
    if (this.failure !== undefined) throw this.failure
  }
}

/** The log of one data directory in memory. */
export class MemoryLogProvider implements LogProvider {
  log: MemoryLog | undefined
  ids: { readonly memberId: MemberId; readonly clusterId: ClusterId } | undefined

  async exists(): Promise<boolean> {
    return this.log !== undefined
  }

  async create(ids: { memberId: MemberId; clusterId: ClusterId }): Promise<LogStorage> {
    this.ids = { memberId: ids.memberId, clusterId: ids.clusterId }
    this.log = new MemoryLog()
    return this.log
  }

  async open(): Promise<{ log: LogStorage; recovered: RecoveredLog }> {
    const { hardState, entries, snapshot } = this.log!
    const after = snapshot?.index ?? 0
    const recovered = { ...this.ids!, hardState, snapshot, entries: entries.filter(({ index }) => index > after) }
    return { log: this.log!, recovered }
  }
}

/** A network that records its settings and messages, and delivers nothing. */
export class SilentNetwork<Message> implements PeerNetwork<Message> {
  readonly sent: Message[] = []
  peers: readonly PeerEndpoint[] = []
  removed: readonly MemberId[] = []
  readonly active = new Map<MemberId, number>()

  send(messages: readonly Message[]): void {
    this.sent.push(...messages)
  }

  setPeers(peers: readonly PeerEndpoint[], removed: readonly MemberId[]): void {
    this.peers = peers
    this.removed = removed
  }

  activeSinceMs(id: MemberId): number | undefined {
    return this.active.get(id)
  }

  isEtcd(): boolean {
    return false
  }

  async sendSnapshot(): Promise<boolean> {
    return false
  }

  query<Res>(): Promise<Res> {
    return Promise.reject(new PeerUnavailable('nobody is there'))
  }

  async close(): Promise<void> {}
}

/** Queries to other members, answered by the test. Requests and responses pass through their codecs. */
export class FakeQueries implements Pick<PeerNetwork<never>, 'query'> {
  /** Member and method of each query. */
  readonly asked: string[] = []
  /** Returns the encoded response to an encoded request; undefined leaves queries unanswered. */
  answer: ((to: MemberId, request: Uint8Array, timeoutMs: number) => Promise<Uint8Array>) | undefined

  async query<Req, Res>(to: MemberId, method: QueryMethod<Req, Res>, request: Req, timeoutMs: number): Promise<Res> {
    this.asked.push(`${to} ${method.name}`)
    if (this.answer === undefined) throw new PeerUnavailable('nobody is there')
    const bytes = await this.answer(to, method.request.encode(request), timeoutMs)
    return method.response.decode(bytes, 0, bytes.length)
  }
}

/** A logger that records its lines. */
export class LogLines implements Logger {
  readonly debugEnabled = false
  readonly lines: string[] = []

  debug(message: string): void {
    this.lines.push(`debug ${message}`)
  }

  info(message: string): void {
    this.lines.push(`info ${message}`)
  }

  warn(message: string): void {
    this.lines.push(`warn ${message}`)
  }

  error(message: string): void {
    this.lines.push(`error ${message}`)
  }
}

/** Records the results of a waiter: `ok`, or the text of the error. */
export class Told {
  readonly answers: string[] = []
  canceled = false

  get last(): string | undefined {
    return this.answers.at(-1)
  }

  onReady(): void {
    this.answers.push('ok')
  }

  onResult(result: unknown): void {
    this.answers.push(`ok ${String(result)}`)
  }

  onApplied({ status }: { readonly status: Status | undefined }): void {
    this.answers.push(status === undefined ? 'ok' : status.message)
  }

  onFailed({ message }: Status): void {
    this.answers.push(message)
  }
}

/** Proposes a request as the member itself, and resolves when it is applied or has failed. */
export const proposeAsMember = (
  member: Pick<MemberApi, 'propose'>,
  request: etcdserverpb.InternalRaftRequest,
): Promise<unknown> =>
  new Promise((resolve) => member.propose(request, MEMBER, { onApplied: resolve, onFailed: resolve }))
