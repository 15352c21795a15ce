// Clients that continue while their members are replaced.
import type { Cluster, ClusterMember } from '../../support/cluster.ts'
import { CallFailure, type CallOptions, type Stream } from '../../support/grpc-client.ts'
import { type BackgroundWriter, Ledger, type Pair } from '../../support/ledger.ts'
import type {
  KeyValue,
  LeaseGrantResponse,
  LeaseKeepAliveResponse,
  PutResponse,
  RangeResponse,
  WatchResponse,
} from '../../support/messages.ts'
import { delay, waitFor } from '../../support/wait.ts'

const PAUSE_AFTER_FAILURE_MS = 50
/** Writers slow down while a member or a command starts, which would otherwise compete with them for the processor. */
const PAUSE_DURING_START_MS = 300
const READ_PAUSE_MS = 100
const TTL_SECONDS = 600
const EVERYTHING = { key: Buffer.of(0), range_end: Buffer.of(0) }

/** Formats one change: every key is written once, so keys, revisions and changes correspond. */
const changeOf = ({ key, value, mod_revision }: KeyValue): string =>
  `${mod_revision} ${key.toString()}=${value.toString()}`

/** Login token for each member; none if it has no entry. */
type Tokens = ReadonlyMap<ClusterMember, string>

export class Traffic {
  /** Describes each call or stream that has failed at a member outside its `restart`. None of them is repeated. */
  readonly failures: string[] = []
  readonly #cluster: Cluster
  readonly #tokens: Tokens
  readonly #ledger = new Ledger({ lanes: 2, pauseMs: 30 })
  readonly #watchers: Watcher[]
  readonly #writers: ReadonlyMap<ClusterMember, BackgroundWriter>
  readonly #readers: Promise<void>[] = []
  /** The member in `restart`, and whether its old process has ended. */
  #away: { readonly member: ClusterMember; isDown: boolean } | undefined
  #isSlow = false
  #isOver = false

  /** Writes and watches through every member of a cluster with an empty store. `tokens` may change in a `restart`. */
  constructor(cluster: Cluster, tokens: Tokens = new Map()) {
    this.#cluster = cluster
    this.#tokens = tokens
    const { members } = cluster
    this.#watchers = members.map(
      (_, i) => new Watcher(this, `watcher ${i + 1}`, [...members.slice(i), ...members.slice(0, i)]),
    )
    this.#writers = new Map(
      members.map((member) => [member, this.#ledger.startWritingWith((pair) => this.#put(member, pair))]),
    )
  }

  /** Adds clients that stay with each member: one watches, and one reads a key and keeps its lease alive. */
  async addResidents(): Promise<void> {
    const { members } = this.#cluster
    const { client } = members[0]!
    const options = this.optionsAt(members[0]!)
    const { ID } = await client.call<LeaseGrantResponse>('Lease/LeaseGrant', { TTL: TTL_SECONDS }, options)
    await client.call('KV/Put', { key: Buffer.from('leased'), lease: ID }, options)
    for (const member of members) {
      this.#watchers.push(new Watcher(this, `watcher at ${member.name}`, [member]))
      this.#readers.push(this.#readAndRenew(member, ID))
    }
  }

  /** Stops `member` with SIGTERM while its clients go on. They then wait until `start` has brought it back. */
  async restart(member: ClusterMember, start: () => Promise<void>): Promise<void> {
    this.#away = { member, isDown: false }
    await member.terminate()
    this.#away.isDown = true
    await start()
    // The connection backs off for a moment, and fails calls without sending them.
    await member.id()
    this.#away = undefined
  }

  /** Leaves the processor to the commands of `work`. */
  async slowDuring<T>(work: () => Promise<T>): Promise<T> {
    this.#isSlow = true
    return work().finally(() => (this.#isSlow = false))
  }

  isDown(member: ClusterMember): boolean {
    return this.#away?.member === member && this.#away.isDown
  }

  optionsAt(member: ClusterMember): CallOptions {
    const token = this.#tokens.get(member)
    return token === undefined ? {} : { metadata: { token } }
  }

  noteFailure(member: ClusterMember, what: string, cause: unknown): void {
    if (this.#away?.member === member) return
    const when = `${new Date().toISOString()}, restarting: ${this.#away?.member.name ?? 'none'}`
    this.failures.push(`${what} at ${member.name}: ${String(cause)} (${when})`)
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
      { detail: () => [...this.failures.slice(0, 10), ...members.map(({ log }) => log.slice(-2000))].join('\n') },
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
    this.#isOver = true
    await Promise.all([...this.#readers, ...this.#writers.values().map((writer) => writer.close())])
  }

  async #put(member: ClusterMember, { key, value }: Pair): Promise<number | undefined> {
    if (this.#isSlow || this.#cluster.running.some(({ isReady }) => !isReady)) await delay(PAUSE_DURING_START_MS)
    if (!member.running || this.isDown(member)) return undefined
    const request = { key: Buffer.from(key), value: Buffer.from(value) }
    const outcome = await member.client.attempt<PutResponse>('KV/Put', request, this.optionsAt(member))
    if (!outcome.ok) this.noteFailure(member, 'put', outcome.failure)
    return outcome.ok ? Number(outcome.value.header.revision) : undefined
  }

  async #readAndRenew(member: ClusterMember, ID: string): Promise<void> {
    const { client } = member
    let renewals: Stream<LeaseKeepAliveResponse> | undefined
    for (; !this.#isOver; await delay(READ_PAUSE_MS)) {
      try {
        if (this.isDown(member)) throw new Error('it is down')
        const options = this.optionsAt(member)
        const { kvs } = await client.call<RangeResponse>('KV/Range', { key: Buffer.from('leased') }, options)
        if (kvs[0]?.lease !== ID) throw new Error('the leased key is gone')
        renewals ??= client.stream('Lease/LeaseKeepAlive', options)
        renewals.send({ ID })
        const TTL = (await renewals.next())?.TTL
        if (TTL !== String(TTL_SECONDS)) throw new Error(`renewed for ${TTL} s`)
      } catch (error) {
        this.noteFailure(member, 'read or renewal', error)
        renewals?.cancel()
        renewals = undefined
      }
    }
    renewals?.cancel()
  }

  #countOf(member: ClusterMember): number {
    return this.#writers.get(member)?.count ?? 0
  }
}

/** Returns all changes in order of revision. A linearizable read, so that a lagging member catches up first. */
const contentsOf = async ({ client }: ClusterMember): Promise<string[]> => {
  const request = { ...EVERYTHING, sort_target: 'MOD', sort_order: 'ASCEND' }
  const { kvs } = await client.call<RangeResponse>('KV/Range', request)
  return kvs.map(changeOf)
}

const differences = (what: string, found: readonly string[], expected: readonly string[]): string[] => {
  const length = Math.max(found.length, expected.length)
  for (let i = 0; i < length; i++) {
    if (found[i] !== expected[i]) return [`${what}: found ${found[i]}, expected ${expected[i]}`]
  }
  return []
}

/** Watches all keys from the first revision on; when its stream ends, it resumes on the next of `members`. */
class Watcher {
  readonly changes: string[] = []
  readonly name: string
  readonly #traffic: Traffic
  readonly #done: Promise<void>
  #failure: unknown
  #revision = 1
  #finishing = false
  #stream: Stream<WatchResponse> | undefined

  constructor(traffic: Traffic, name: string, members: readonly ClusterMember[]) {
    this.#traffic = traffic
    this.name = name
    this.#done = this.#run(members)
    this.#done.catch((error: unknown) => (this.#failure = error))
  }

  /** @throws when the changes up to `revision` do not arrive. */
  async finish(revision: number): Promise<void> {
    await waitFor(
      `revision ${revision} at ${this.name}`,
      () => this.#revision >= revision || this.#failure !== undefined,
      { detail: () => `it is at ${this.#revision}` },
    )
    this.stop()
    await this.#done
  }

  stop(): void {
    this.#finishing = true
    this.#stream?.cancel()
  }

  async #run(members: readonly ClusterMember[]): Promise<void> {
    for (let turn = 0; !this.#finishing; turn++, await delay(PAUSE_AFTER_FAILURE_MS)) {
      const member = members[turn % members.length]!
      if (this.#traffic.isDown(member)) continue
      const stream = member.client.stream<WatchResponse>('Watch/Watch', this.#traffic.optionsAt(member))
      this.#stream = stream
      stream.send({ create_request: { ...EVERYTHING, start_revision: String(this.#revision + 1) } })
      let cause: unknown = 'the stream has ended'
      try {
        await this.#read(stream)
      } catch (error) {
        // A stopping member breaks its streams. A silent open stream is an error.
        if (!(error instanceof CallFailure)) throw error
        cause = error
      } finally {
        stream.cancel()
      }
      if (!this.#finishing) this.#traffic.noteFailure(member, this.name, cause)
    }
  }

  async #read(stream: Stream<WatchResponse>): Promise<void> {
    for (;;) {
      const response = await stream.next()
      if (response === undefined) return
      if (response.canceled) throw new Error(`${this.name} was cancelled: ${response.cancel_reason}`)
      for (const { kv } of response.events) {
        this.changes.push(changeOf(kv))
        this.#revision = Number(kv.mod_revision)
      }
    }
  }
}
