// Three real members with their services, in memory and on simulated time. Only the disk, the peer links, the
// signatures of tokens and the hashes of passwords are replaced.

import type { TokenKeeper } from '#src/core/auth/index.js'
import { EMPTY_BYTES } from '#src/base/index.js'
import type { SeededRandom } from '#src/base/testing.js'
import { Invoker, LocalChannel } from '#src/api/invoker/index.js'
import { Hub } from '#src/server/embed/hub.js'
import { type BackendRow, type Bucket, noMetrics, silentLogger } from '#src/env/index.js'
import { type LoginParts, Member, loadState, startLog } from '#src/member/index.js'
import { CLUSTER_OPTIONS } from '#src/member/testing-cluster.js'
import { MemoryLogProvider, planTextFile } from '#src/member/testing.js'
import { HealthState, RequestGate, createServices, peerQueryService } from '#src/api/grpc/index.js'
import { MemoryDisk } from '#src/storage/index.js'
import { VolatileBackend } from '#src/storage/memory/volatile-backend.js'
import { ProcessClock, type Timeline } from './clock.js'
import type { Truth } from './truth.js'

export const NAMES = ['a', 'b', 'c']
const HEARTBEAT_MS = 250
const ELECTION_TICKS = 5
export const ELECTION_MS = HEARTBEAT_MS * ELECTION_TICKS
const OPTIONS = {
  ...CLUSTER_OPTIONS,
  heartbeatMs: HEARTBEAT_MS,
  electionTicks: ELECTION_TICKS,
  commit: { ...CLUSTER_OPTIONS.commit, intervalMs: 5_000 },
}
/** A restore leaves out the members, and the position in the old log. */
const RESTORED: readonly Bucket[] = ['auth', 'authRoles', 'authUsers', 'key', 'lease', 'meta']
const POSITION = ['consistent_index', 'term', 'confState']

export interface Node {
  readonly member: Member
  readonly backend: VolatileBackend
  readonly clock: ProcessClock
  readonly channel: LocalChannel
  /** Callbacks that break the calls in flight when the process exits. */
  readonly calls: Set<() => void>
}

export class Cluster {
  /** Running nodes; none while the cluster is down. */
  nodes: readonly Node[] = []
  /** Only the operator can connect. */
  isCutOff = false
  readonly #timeline: Timeline
  readonly #random: SeededRandom
  readonly #truth: Truth
  #hub!: Hub
  /** Tokens of earlier generations have expired. */
  #tokenGeneration = 0

  constructor(timeline: Timeline, random: SeededRandom, truth: Truth) {
    this.#timeline = timeline
    this.#random = random
    this.#truth = truth
  }

  get followers(): Node[] {
    return this.nodes.filter(({ member }) => !member.isLeader)
  }

  get watcherCount(): number {
    return this.nodes.reduce((sum, { member }) => sum + member.watches.hub.watcherCount, 0)
  }

  /** Bootstraps a cluster with the data of a snapshot. `token` determines its id. */
  async start(token: string, snapshot: readonly BackendRow[] = []): Promise<void> {
    this.#hub = new Hub(new ProcessClock(this.#timeline), () => undefined)
    const nodes: Node[] = []
    for (const name of NAMES) nodes.push(await this.#create(name, token, snapshot))
    this.#truth.begin(nodes[0]!.member.revision)
    await Promise.all(nodes.map(({ member }) => member.open()))
    this.nodes = nodes
  }

  stop(): void {
    const { nodes } = this
    this.nodes = []
    for (const { member, clock, calls } of nodes) {
      this.#hub.isolate(member.id)
      clock.end()
      for (const breakCall of calls) breakCall()
    }
  }

  async snapshot(): Promise<BackendRow[]> {
    const { member, backend } = this.nodes[0]!
    await member.commitBackend()
    const view = backend.view()
    const rows: BackendRow[] = []
    for (const bucket of RESTORED) {
      for await (const slice of view.scan(bucket, EMPTY_BYTES, undefined)) {
        for (const { key, value } of slice) rows.push({ bucket, key, value })
      }
    }
    await view.close()
    return rows.filter(({ bucket, key }) => bucket !== 'meta' || !POSITION.includes(Buffer.from(key).toString()))
  }

  /** The member still serves clients, but falls behind. */
  isolate({ member }: Node): void {
    this.#hub.isolate(member.id)
  }

  hang(node: Node): void {
    this.isolate(node)
    node.clock.hang()
  }

  /** Breaks the connections of all clients. */
  cutOff(): void {
    this.isCutOff = true
    for (const { calls } of this.nodes) for (const breakCall of calls) breakCall()
  }

  heal(): void {
    this.isCutOff = false
    this.#hub.rejoinAll()
    for (const { clock } of this.nodes) clock.resume()
  }

  expireTokens(): void {
    this.#tokenGeneration++
  }

  async #create(name: string, token: string, snapshot: readonly BackendRow[]): Promise<Node> {
    const clock = new ProcessClock(this.#timeline)
    const initial = NAMES.map((each) => ({ name: each, peerUrls: [`http://${each}:1`] }))
    const started = await startLog(new MemoryLogProvider(), { kind: 'new', initial, ownName: name, token })
    const backend = new VolatileBackend(new MemoryDisk(clock))
    await backend.write(snapshot)
    const onFatal = (error: Error): void => this.#truth.violate(`a member has failed: ${error.message}`)
    const common = { clock, logger: silentLogger, metrics: noMetrics, onFatal }
    const state = await loadState(backend, {
      ...common,
      learnersMax: 1,
      leaseMinTtlSeconds: 2,
      leaseCheckpoints: false,
      expiredRetryMs: 7000,
      compactionBatchLimit: 1000,
      compactionSleepMs: 10,
      onRows: () => member.noteRows(),
    })
    state.store.onCommit(this.#truth)
    const network = this.#hub.connect(started.memberId)
    const parts = { ...state, ...common, backend, started, network, planDatabaseFile: planTextFile }
    const member: Member = new Member(
      {
        ...parts,
        membershipData: () => new Uint8Array(1),
        random: this.#random.fork(),
        login: this.#login(),
        onRemoved: () => undefined,
      },
      { ...OPTIONS, name },
    )
    this.#hub.answer(member.id, peerQueryService(member))
    network.open({
      onMessages: (messages) => member.receive(messages),
      onUnreachable: () => undefined,
      onRemoved: () => undefined,
      beginSnapshot: () => Promise.resolve(undefined),
    })
    return { member, backend, clock, channel: channelTo(member, clock), calls: new Set() }
  }

  /** Tokens work like JWTs: they carry the auth revision of their login, so a new role makes them old. */
  #login(): LoginParts {
    const nothing = (): void => undefined
    const tokens: TokenKeeper = {
      prefix: () => '',
      issue: async ({ user, authRevision }) => `${user}.${authRevision}.${this.#tokenGeneration}`,
      check: (token) => {
        const [name = '', revision, generation] = token.split('.')
        return Number(generation) === this.#tokenGeneration ? { name, authRevision: Number(revision) } : undefined
      },
      assign: nothing,
      applied: nothing,
      forgetUser: nothing,
      forgetAll: nothing,
      close: nothing,
    }
    const hashNow = (password: string): Uint8Array => Buffer.from(password)
    const hasher: LoginParts['hasher'] = {
      hash: async (password) => hashNow(password),
      matches: async (password, hash) => hash !== undefined && Buffer.from(hash).toString() === password,
    }
    return { tokens, hasher, hashNow, certificatesNameUsers: false }
  }
}

const channelTo = (member: Member, clock: ProcessClock): LocalChannel => {
  const gate = new RequestGate({ member, clock, electionTimeoutMs: ELECTION_MS })
  gate.open()
  const services = createServices({
    member,
    clock,
    health: new HealthState(),
    txnOpsMax: 128,
    requestBytesMax: OPTIONS.maxRequestBytes,
    parsePeerUrls: () => {
      throw new Error('no member is added')
    },
  })
  const { auth } = member
  const invoker = new Invoker({
    services,
    clock,
    gate,
    identify: (call) => auth.callerNow(call),
    identifyLater: (call, gaveUp) => auth.callerLater(call, gaveUp),
  })
  return new LocalChannel(invoker, clock)
}
