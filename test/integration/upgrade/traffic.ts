// Writers and watchers that continue while their members are replaced.
import type { Cluster, ClusterMember } from '../../support/cluster.js'
import { CallFailure, type Stream } from '../../support/grpc-client.js'
import { type BackgroundWriter, Ledger, type Pair } from '../../support/ledger.js'
import type { KeyValue, PutResponse, RangeResponse, WatchResponse } from '../../support/messages.js'
import { delay, waitFor } from '../../support/wait.js'

const CALL_TIMEOUT_MS = 10_000
const PAUSE_AFTER_FAILURE_MS = 50
/** Writers slow down while a member starts, which would otherwise compete with them for the processor. */
const PAUSE_DURING_START_MS = 100
const PROGRESS_TIMEOUT_MS = 60_000
const EVERYTHING = { key: Buffer.of(0), range_end: Buffer.of(0) }

/** Formats one change: every key is written once, so keys, revisions and changes correspond. */
const changeOf = ({ key, value, mod_revision }: KeyValue): string =>
  `${mod_revision} ${key.toString()}=${value.toString()}`

export class Traffic {
  readonly #cluster: Cluster
  readonly #ledger = new Ledger({ lanes: 2, pauseMs: 30 })
  readonly #watchers: Watcher[]
  readonly #writers: ReadonlyMap<ClusterMember, BackgroundWriter>

  /** Writes and watches through every member of a cluster with an empty store. */
  constructor(cluster: Cluster) {
    this.#cluster = cluster
    this.#watchers = cluster.members.map((_, i) => new Watcher(cluster, i))
    this.#writers = new Map(
      cluster.members.map((member) => [member, this.#ledger.startWritingWith((pair) => this.#put(member, pair))]),
    )
  }

  get writes(): number {
    return this.#ledger.size
  }

  /** Resolves once each of `members` has acknowledged `count` more writes. */
  async progress(members: readonly ClusterMember[], count: number): Promise<void> {
    const goals = members.map((member) => [member, this.#countOf(member) + count] as const)
    await waitFor(
      `${count} more writes through each of ${members.map(({ name }) => name).join(', ')}`,
      () => goals.every(([member, goal]) => this.#countOf(member) >= goal),
      { timeoutMs: PROGRESS_TIMEOUT_MS, detail: () => members.map(({ log }) => `\n${log.slice(-2000)}`).join('') },
    )
  }

  /** Ends all writes, and all watches once they have returned everything. Returns a description of each error. */
  async finish(): Promise<string[]> {
    await this.#stopWriting()
    const contents = await Promise.all(this.#cluster.members.map(contentsOf))
    const [changes = []] = contents
    const revision = changes.length + 1
    for (const watcher of this.#watchers) await watcher.finish(revision)
    return [
      ...(await this.#ledger.lostOn(this.#cluster.members[0]!)),
      ...contents.flatMap((found, i) => differences(`contents of m${i + 1}`, found, changes)),
      ...this.#watchers.flatMap(({ name, changes: found }) => differences(name, found, changes)),
    ]
  }

  /** Ends the writes and watches of a failed test, which would keep its process alive. Idempotent. */
  async close(): Promise<void> {
    for (const watcher of this.#watchers) watcher.stop()
    await this.#stopWriting()
  }

  async #stopWriting(): Promise<void> {
    await Promise.all([...this.#writers.values()].map((writer) => writer.close()))
  }

  async #put(member: ClusterMember, { key, value }: Pair): Promise<number | undefined> {
    if (this.#cluster.running.some(({ isReady }) => !isReady)) await delay(PAUSE_DURING_START_MS)
    if (!member.running) return undefined
    const request = { key: Buffer.from(key), value: Buffer.from(value) }
    const outcome = await member.client.attempt<PutResponse>('KV/Put', request, { timeoutMs: CALL_TIMEOUT_MS })
    return outcome.ok ? Number(outcome.value.header.revision) : undefined
  }

  #countOf(member: ClusterMember): number {
    return this.#writers.get(member)?.count ?? 0
  }
}

/** Returns all changes in order of revision. A linearizable read, so that a lagging member catches up first. */
const contentsOf = async ({ client }: ClusterMember): Promise<string[]> => {
  const request = { ...EVERYTHING, sort_target: 'MOD', sort_order: 'ASCEND' }
  const { kvs } = await client.call<RangeResponse>('KV/Range', request, { timeoutMs: CALL_TIMEOUT_MS })
  return kvs.map(changeOf)
}

const differences = (what: string, found: readonly string[], expected: readonly string[]): string[] => {
  const length = Math.max(found.length, expected.length)
  for (let i = 0; i < length; i++) {
    if (found[i] !== expected[i]) return [`${what}: found ${found[i]}, expected ${expected[i]}`]
  }
  return []
}

/** Watches all keys from the first revision on; when its stream ends, it resumes on the next member. */
class Watcher {
  readonly changes: string[] = []
  readonly #cluster: Cluster
  readonly #first: number
  readonly #done: Promise<void>
  #failure: unknown
  #revision = 1
  #finishing = false
  #stream: Stream<WatchResponse> | undefined

  constructor(cluster: Cluster, first: number) {
    this.#cluster = cluster
    this.#first = first
    this.#done = this.#run()
    this.#done.catch((error: unknown) => (this.#failure = error))
  }

  get name(): string {
    return `watcher ${this.#first + 1}`
  }

  /** @throws when the changes up to `revision` do not arrive. */
  async finish(revision: number): Promise<void> {
    await waitFor(
      `revision ${revision} at ${this.name}`,
      () => this.#revision >= revision || this.#failure !== undefined,
      {
        timeoutMs: PROGRESS_TIMEOUT_MS,
        detail: () => `it is at ${this.#revision}`,
      },
    )
    this.stop()
    await this.#done
  }

  stop(): void {
    this.#finishing = true
    this.#stream?.cancel()
  }

  async #run(): Promise<void> {
    const { members } = this.#cluster
    for (let turn = this.#first; !this.#finishing; turn++) {
      const stream = members[turn % members.length]!.client.stream<WatchResponse>('Watch/Watch')
      this.#stream = stream
      stream.send({ create_request: { ...EVERYTHING, start_revision: String(this.#revision + 1) } })
      try {
        await this.#read(stream)
      } catch (error) {
        // A stopping member breaks its streams. A silent open stream is an error.
        if (!(error instanceof CallFailure)) throw error
      } finally {
        stream.cancel()
      }
      await delay(PAUSE_AFTER_FAILURE_MS)
    }
  }

  async #read(stream: Stream<WatchResponse>): Promise<void> {
    for (;;) {
      const response = await stream.next(PROGRESS_TIMEOUT_MS)
      if (response === undefined) return
      if (response.canceled) throw new Error(`${this.name} was cancelled: ${response.cancel_reason}`)
      for (const { kv } of response.events) {
        this.changes.push(changeOf(kv))
        this.#revision = Number(kv.mod_revision)
      }
    }
  }
}
