// A cluster in one process for tests, with a simulated network and a common clock. Messages arrive in the next turn or
// later, or are dropped.

import type { MemberId } from '../base/index.js'
import {
  type Backend,
  type BackendDirectories,
  type LabelledMetrics,
  MEMBER,
  type PeerEndpoint,
  type PeerNetwork,
  PeerUnavailable,
  type QueryMethod,
  type Random,
  type Service,
  type SnapshotReceipt,
  noMetrics,
} from '../env/index.js'
import type { UnaryCall } from '../env/index.js'
import { Restore } from '../core/mvcc/index.js'
import type { raftpb } from '../proto/index.js'
import { type FirstStart, startLog } from './state/bootstrap.js'
import { type LoadOptions, type LoadedState, loadState } from './state/load-state.js'
import { Member } from './member.js'
import type { MemberOptions } from './member-parts.js'
import type { ReceivedStore } from './snapshot/store-build.js'
import { catchUpStore, openNewest } from './snapshot/stores.js'
import { SwitchedBackend } from './snapshot/switched-backend.js'
import { LogLines, MemoryLogProvider, planTextFile } from './testing.js'
import { HandClock } from '../env/testing.js'

export const CLUSTER_OPTIONS: MemberOptions = {
  name: '',
  clientUrls: ['http://c'],
  heartbeatMs: 100,
  electionTicks: 10,
  preVote: true,
  initialTickAdvance: true,
  requestTimeoutMs: 7000,
  maxRequestBytes: 100_000,
  quotaBytes: Infinity,
  quotaConfiguredBytes: 0,
  commit: { intervalMs: 100, operationsMax: 10_000, bytesMax: 500_000, unflushedBytesMax: 1_000_000 },
  snapshot: { everyEntries: 100_000, everyBytes: 100_000_000, catchUpEntries: 100_000 },
  segmentsMax: 5,
  snapshotsMax: 5,
  autoDisarm: false,
  autoCompaction: undefined,
  serverVersion: '3.7.1',
  strictReconfigCheck: true,
  removeAfterMs: 0,
  corruption: { initialCheck: false, periodMs: 0, compactHashMs: 0 },
  downgradeCheckMs: 5000,
  watch: { fragmentBytes: 1_000_000, progressIntervalMs: 600_000 },
}

/** Dependencies of the cluster that this directory must not import. */
export interface SimWorld {
  /** Returns the query service of a member. */
  serve(member: Member): Service
  newBackend(): Backend
  newRandom(seed: number): Random
  /** Creates the directories for the stores of one member. Without them no snapshots are sent. */
  newDirectories?(): BackendDirectories
  /** Metrics of all members; undefined disables them. */
  readonly metrics?: LabelledMetrics
  /** Limit of the cache of rows. */
  readonly cacheBytes?: number
  /** Maximum of learners; default 1. */
  readonly learnersMax?: number
}

export interface ClusterNode {
  readonly name: string
  readonly member: Member
  readonly state: LoadedState
  /** Backend in use, which a received snapshot replaces. */
  readonly backend: Backend
  readonly network: ClusterNetwork
  readonly logger: LogLines
  readonly fatal: Error[]
  /** Log and store from which a restarted member continues. */
  readonly disk: {
    readonly provider: MemoryLogProvider
    readonly backend: Backend
    readonly directories: BackendDirectories | undefined
  }
  /** Number of times this member asked to be closed because it was removed. */
  removals: number
  isClosed: boolean
}

export class SimCluster {
  readonly clock = new HandClock()
  /** Running members by id. */
  readonly nodes = new Map<MemberId, ClusterNode>()
  /** Returns the delay of a message. May also change the message. */
  delayMs: (message: raftpb.Message) => number = () => 0
  /** Snapshots that their receivers have failed to save, and the last error. */
  failedTransfers = 0
  transferError: unknown
  /** Interrupted directions, as `from>to`. */
  readonly #cut = new Set<string>()
  readonly #world: SimWorld
  readonly #options: Partial<MemberOptions>
  #seed = 1

  constructor(world: SimWorld, options: Partial<MemberOptions> = {}) {
    this.#world = world
    this.#options = options
  }

  /** Starts a new cluster of members `names`, each at `http://NAME:1`. Resolves when all of them serve. */
  async boot(...names: string[]): Promise<ClusterNode[]> {
    const initial = names.map((name) => ({ name, peerUrls: [`http://${name}:1`] }))
    const nodes: ClusterNode[] = []
    for (const ownName of names)
      nodes.push(await this.start(ownName, { kind: 'new', initial, ownName, token: 'token' }))
    await this.drive(Promise.all(nodes.map(({ member }) => member.open())))
    return nodes
  }

  /** Creates and connects a member; the caller opens it. */
  async start(
    name: string,
    start: FirstStart,
    disk?: ClusterNode['disk'],
    own: Partial<MemberOptions> = {},
  ): Promise<ClusterNode> {
    const { clock } = this
    const { provider, backend, directories } = disk ?? {
      provider: new MemoryLogProvider(),
      backend: this.#world.newBackend(),
      directories: this.#world.newDirectories?.(),
    }
    const logger = new LogLines()
    const fatal: Error[] = []
    const late: { node?: ClusterNode } = {}
    const started = await startLog(provider, start)
    const parts = directories && { directories, logger }
    const store =
      parts &&
      (await this.drive(openNewest(parts).then((opened) => catchUpStore(parts, opened, started.recovered.snapshot))))
    const switched = store && new SwitchedBackend(store.backend)
    const options: LoadOptions = {
      clock,
      logger,
      metrics: noMetrics,
      learnersMax: this.#world.learnersMax ?? 1,
      leaseMinTtlSeconds: 2,
      leaseCheckpoints: false,
      expiredRetryMs: 7000,
      compactionBatchLimit: 1000,
      compactionSleepMs: 10,
      onRows: () => late.node?.member.noteRows(),
      onFatal: (error) => fatal.push(error),
    }
    const load = (from: ReceivedStore): Promise<LoadedState> => loadState(from.backend, options, from.restored)
    const first = store?.backend ?? backend
    const { cacheBytes } = this.#world
    const restored = cacheBytes === undefined ? undefined : new Restore(first, { logger, cacheBytes })
    if (restored !== undefined) await this.drive(restored.scan())
    const state = await this.drive(loadState(first, options, restored))
    const network = new ClusterNetwork(this, started.memberId)
    const random = this.#world.newRandom(this.#seed++)
    const member = new Member(
      {
        ...state,
        backend: switched ?? backend,
        ...(parts && { snapshots: { directories: parts.directories, store: store!, switched: switched!, load } }),
        started,
        network,
        membershipData: () => new Uint8Array(1),
        planDatabaseFile: planTextFile,
        clock,
        random,
        logger,
        metrics: this.#world.metrics ?? noMetrics,
        onFatal: (error) => fatal.push(error),
        onRemoved: () => late.node!.removals++,
      },
      { ...CLUSTER_OPTIONS, ...this.#options, ...own, name },
    )
    const node: ClusterNode = {
      name,
      member,
      state,
      backend: switched ?? backend,
      network,
      logger,
      fatal,
      disk: { provider, backend, directories },
      removals: 0,
      isClosed: false,
    }
    late.node = node
    this.nodes.set(member.id, node)
    this.#refresh()
    return node
  }

  async stop(node: ClusterNode): Promise<void> {
    await this.drive(node.member.close())
    this.kill(node)
  }

  /** Stops a member without notice: it neither sends nor receives any more. */
  kill(node: ClusterNode): void {
    node.isClosed = true
    if (this.nodes.get(node.member.id) === node) this.nodes.delete(node.member.id)
    this.#refresh()
  }

  /** Interrupts both directions. */
  cut(node: ClusterNode, ...others: readonly ClusterNode[]): void {
    for (const other of others) {
      this.#cut.add(`${node.member.id}>${other.member.id}`)
      this.#cut.add(`${other.member.id}>${node.member.id}`)
    }
    this.#refresh()
  }

  heal(): void {
    this.#cut.clear()
    this.#refresh()
  }

  get leader(): ClusterNode | undefined {
    return [...this.nodes.values()].find(({ member }) => member.isLeader && member.term === this.#newestTerm())
  }

  get followers(): ClusterNode[] {
    return [...this.nodes.values()].filter((node) => node !== this.leader)
  }

  /** Advances the clock until `work` is done. */
  async drive<T>(work: Promise<T>, limitMs = 60_000): Promise<T> {
    let over = false
    const ended = work.finally(() => (over = true))
    ended.catch(() => undefined)
    await this.clock.until(() => over, limitMs)
    return ended
  }

  isConnected(from: MemberId, to: MemberId): boolean {
    return this.nodes.has(from) && this.nodes.has(to) && !this.#cut.has(`${from}>${to}`)
  }

  deliver(from: MemberId, message: raftpb.Message): void {
    const arrive = (): void => {
      if (this.isConnected(from, message.to)) this.nodes.get(message.to)?.member.receive([message])
    }
    const delayMs = this.delayMs(message)
    if (delayMs > 0) this.clock.after(delayMs, arrive)
    else this.clock.soon(arrive)
  }

  /** Calls the query service of `to`, including its codecs. */
  async ask<Req, Res>(from: MemberId, to: MemberId, method: QueryMethod<Req, Res>, request: Req): Promise<Res> {
    const node = this.nodes.get(to)
    if (node === undefined || !this.isConnected(from, to)) throw new PeerUnavailable('nobody is there')
    const served = this.#world.serve(node.member).methods.find(({ name }) => name === method.name)
    if (served?.kind !== 'unary') throw new Error(`no ${method.name}`)
    const sent = method.request.encode(request)
    const answer = await new Promise<unknown>((resolve, reject) => {
      const call: UnaryCall<unknown> = {
        metadata: { get: () => undefined },
        peer: String(from),
        deadlineMs: undefined,
        canceled: false,
        respond: resolve,
        fail: ({ message }) => reject(new PeerUnavailable(message)),
        onCancel: () => undefined,
      }
      served.handle(served.request.decode(sent, 0, sent.length), call, MEMBER)
    })
    const bytes = served.response.encode(answer)
    return method.response.decode(bytes, 0, bytes.length)
  }

  #refresh(): void {
    for (const { network } of this.nodes.values()) network.refresh()
  }

  #newestTerm(): number {
    return Math.max(...[...this.nodes.values()].map(({ member }) => member.term))
  }
}

/** Network interface of one member. A connection is up while both members run and neither direction is cut. */
export class ClusterNetwork implements PeerNetwork<raftpb.Message> {
  readonly #cluster: SimCluster
  readonly #self: MemberId
  readonly #since = new Map<MemberId, number>()
  peers: readonly PeerEndpoint[] = []
  removed: readonly MemberId[] = []

  constructor(cluster: SimCluster, self: MemberId) {
    this.#cluster = cluster
    this.#self = self
  }

  send(messages: readonly raftpb.Message[]): void {
    for (const message of messages) {
      if (this.peers.some(({ id }) => id === message.to)) this.#cluster.deliver(this.#self, message)
    }
  }

  setPeers(peers: readonly PeerEndpoint[], removed: readonly MemberId[]): void {
    this.peers = peers
    this.removed = removed
    this.refresh()
  }

  activeSinceMs(id: MemberId): number | undefined {
    return this.#since.get(id)
  }

  /** Updates the connections after a change of reachability. */
  refresh(): void {
    const { clock } = this.#cluster
    const up = this.peers.filter(({ id }) => this.#cluster.isConnected(this.#self, id)).map(({ id }) => id)
    for (const id of this.#since.keys()) if (!up.includes(id)) this.#since.delete(id)
    for (const id of up) if (!this.#since.has(id)) this.#since.set(id, clock.monotonicMs())
  }

  isEtcd(): boolean {
    return false
  }

  /** Transfers one chunk per turn. */
  async sendSnapshot(
    message: raftpb.Message,
    chunks: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { clock } = this.#cluster
    const target = this.#cluster.nodes.get(message.to)
    const isUp = (): boolean => !signal.aborted && this.#cluster.isConnected(this.#self, message.to)
    if (target === undefined || !isUp()) return false
    let receipt: SnapshotReceipt | undefined
    try {
      receipt = await target.member.beginSnapshot(message)
      if (receipt === undefined) return false
      for await (const chunk of chunks) {
        await clock.yieldTurn()
        if (!isUp()) {
          await receipt.abort()
          return false
        }
        await receipt.write(chunk)
      }
      await receipt.finish()
      return true
    } catch (error) {
      await receipt?.abort()
      this.#cluster.failedTransfers++
      this.#cluster.transferError = error
      throw error
    }
  }

  query<Req, Res>(to: MemberId, method: QueryMethod<Req, Res>, request: Req, timeoutMs: number): Promise<Res> {
    return new Promise((resolve, reject) => {
      const timer = this.#cluster.clock.after(timeoutMs, () => reject(new PeerUnavailable('no answer in time')))
      this.#cluster
        .ask(this.#self, to, method, request)
        .then(resolve, reject)
        .finally(() => timer.cancel())
    })
  }

  async close(): Promise<void> {}
}
