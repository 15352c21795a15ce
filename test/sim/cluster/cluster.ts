// A cluster of real servers in one process, with a simulated network and a common clock. Messages arrive in the next
// turn or later, or are dropped.

import { type MemberId, hexId } from '#src/base/index.ts'
import { seededRandom } from '#support/base.ts'
import { MemoryBackend } from '#support/core/mvcc.ts'
import {
  type BackendDirectories,
  MEMBER,
  type PeerEndpoint,
  type PeerReceiver,
  PeerUnavailable,
  type QueryMethod,
  type Service,
  type IncomingSnapshotWriter,
  type UnaryCall,
} from '#src/env/index.ts'
import { HandClock } from '#support/env.ts'
import { MemoryDirectories } from '#support/member/snapshot.ts'
import { LogLines, MemoryLogProvider } from '#support/member.ts'
import type { RaftNetwork } from '#src/net/index.ts'
import { encodeMemberJson, type raftpb } from '#src/proto/index.ts'
import type { PeerHttpGet } from '#src/server/bootstrap/existing-cluster.ts'
import type { ProcessPeers } from '#src/server/index.ts'
import { type Host, type ServerSettings, type SimServer, bootstrapFlags, createServer, peerUrl } from './server.ts'

/** Tests expect changes in the backend within a few heartbeats, and their fixed seeds depend on this interval. */
const BATCH_INTERVAL = '--backend-batch-interval=100ms'

export interface ClusterSettings extends ServerSettings {
  /** Creates the directories for the stores of one member; default: in memory. */
  readonly newStores?: () => BackendDirectories
}

export interface ClusterNode extends SimServer {
  readonly name: string
  readonly flags: readonly string[]
  readonly network: ClusterNetwork
  readonly logger: LogLines
  readonly fatal: Error[]
  /** Log and stores from which a restarted member continues. */
  readonly disk: { readonly log: MemoryLogProvider; readonly stores: BackendDirectories }
  /** Number of times this member asked to be closed because it was removed. */
  removals: number
}

export class SimCluster {
  readonly clock = new HandClock()
  /** Running members by id. */
  readonly nodes = new Map<MemberId, ClusterNode>()
  /** Returns the delay of a message. May also change the message. */
  delayMs: (message: raftpb.Message) => number = () => 0
  /** False lets every transfer of a snapshot fail. */
  carriesSnapshots = true
  /** Interrupted directions, as `from>to`. */
  readonly #cut = new Set<string>()
  readonly #queries = new Map<MemberId, Service>()
  readonly #settings: ClusterSettings
  #seed = 1

  constructor(settings: ClusterSettings = {}) {
    this.#settings = settings
  }

  /** Starts a new cluster of members `names`, each at `http://NAME:1`. Resolves when all of them serve. */
  async boot(...names: string[]): Promise<ClusterNode[]> {
    const nodes: ClusterNode[] = []
    for (const name of names) nodes.push(await this.create(name, bootstrapFlags(names)))
    await this.drive(Promise.all(nodes.map((node) => node.open())))
    return nodes
  }

  /** Creates a member that was added at `http://NAME:1`; the caller opens it. */
  join(name: string, flags: readonly string[] = []): Promise<ClusterNode> {
    const members = this.leader!.state.membership.members()
    const list = members.map(({ id, peerUrls: [url] }) => `${url === peerUrl(name) ? name : hexId(id)}=${url}`)
    return this.create(name, ['--initial-cluster-state=existing', `--initial-cluster=${list.join()}`, ...flags])
  }

  /** Creates a member again from its disk; the caller opens it. */
  restart({ name, flags, disk }: ClusterNode): Promise<ClusterNode> {
    return this.create(name, flags, disk)
  }

  /** Creates and connects a member; the caller opens it. */
  async create(name: string, flags: readonly string[], disk = this.#newDisk()): Promise<ClusterNode> {
    const logger = new LogLines()
    const fatal: Error[] = []
    let network!: ClusterNetwork
    const peers: ProcessPeers = {
      connect: (id) => (network = new ClusterNetwork(this, id)),
      answer: (id, queries) => this.#queries.set(id, queries),
      httpGet: this.#httpGet,
    }
    const host: Host = {
      clock: this.clock,
      logger,
      storage: disk,
      peers,
      onFatal: (error) => fatal.push(error),
      onRemoved: () => node.removals++,
    }
    const settings = this.#settings
    const server = await this.drive(
      createServer(name, host, {
        ...settings,
        flags: [BATCH_INTERVAL, ...(settings.flags ?? []), ...flags],
        // A generator of its own keeps the elections of a seed when other parts of the server draw more numbers.
        parts: { random: seededRandom(this.#seed++), ...settings.parts },
      }),
    )
    const node: ClusterNode = { ...server, name, flags, network, logger, fatal, disk, removals: 0 }
    this.nodes.set(node.member.id, node)
    this.#refresh()
    return node
  }

  async stop(node: ClusterNode): Promise<void> {
    await this.drive(node.server.close())
    this.kill(node)
  }

  /** Stops a member without notice: it neither sends nor receives any more. */
  kill(node: ClusterNode): void {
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
      if (this.isConnected(from, message.to)) this.nodes.get(message.to)?.network.receiver?.onMessages([message])
    }
    const delayMs = this.delayMs(message)
    if (delayMs > 0) this.clock.after(delayMs, arrive)
    else this.clock.soon(arrive)
  }

  /** Calls the query service of `to`, including its codecs. */
  async ask<Req, Res>(from: MemberId, to: MemberId, method: QueryMethod<Req, Res>, request: Req): Promise<Res> {
    if (!this.isConnected(from, to)) throw new PeerUnavailable('nobody is there')
    const served = this.#queries.get(to)?.methods.find(({ name }) => name === method.name)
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

  /** Serves the pages that a member reads before it bootstraps or joins a cluster. */
  readonly #httpGet: PeerHttpGet = async (url, path) => {
    const node = [...this.nodes.values()].find(({ name }) => peerUrl(name) === url)
    if (node === undefined) throw new PeerUnavailable('nobody is there')
    const { membership } = node.state
    const members = membership.members().map((record) => Buffer.from(encodeMemberJson(record)).toString())
    const body = {
      '/members': `[${members.join()}]`,
      '/version': JSON.stringify({ etcdserver: '', etcdcluster: membership.clusterVersion }),
      '/downgrade/enabled': String(membership.downgradeTarget !== undefined),
    }[path]
    const headers = { 'x-etcd-cluster-id': hexId(node.member.clusterId) }
    return { status: body === undefined ? 404 : 200, headers, body: body ?? '' }
  }

  #newDisk(): ClusterNode['disk'] {
    const stores = this.#settings.newStores?.() ?? new MemoryDirectories(() => new MemoryBackend())
    return { log: new MemoryLogProvider(), stores }
  }

  #refresh(): void {
    for (const { network } of this.nodes.values()) network.refresh()
  }

  #newestTerm(): number {
    return Math.max(...[...this.nodes.values()].map(({ member }) => member.term))
  }
}

/** Network interface of one member. A connection is up while both members run and neither direction is cut. */
class ClusterNetwork implements RaftNetwork {
  readonly services: readonly Service[] = []
  readonly #cluster: SimCluster
  readonly #self: MemberId
  readonly #since = new Map<MemberId, number>()
  peers: readonly PeerEndpoint[] = []
  removed: readonly MemberId[] = []
  receiver: PeerReceiver<raftpb.Message> | undefined

  constructor(cluster: SimCluster, self: MemberId) {
    this.#cluster = cluster
    this.#self = self
  }

  open(receiver: PeerReceiver<raftpb.Message>): void {
    this.receiver = receiver
  }

  sendTraced(): void {}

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
    const target = this.#cluster.nodes.get(message.to)?.network.receiver
    const isUp = (): boolean => !signal.aborted && this.#cluster.isConnected(this.#self, message.to)
    if (target === undefined || !isUp() || !this.#cluster.carriesSnapshots) return false
    let writer: IncomingSnapshotWriter | undefined
    try {
      writer = await target.beginSnapshot(message)
      if (writer === undefined) return false
      for await (const chunk of chunks) {
        await clock.yieldTurn()
        if (!isUp()) {
          await writer.abort()
          return false
        }
        await writer.write(chunk)
      }
      await writer.finish()
      return true
    } catch (error) {
      await writer?.abort()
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
