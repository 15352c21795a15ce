// Three real servers, in memory and on simulated time. Only the disk, the peer links, the
// signatures of tokens and the hashes of passwords are replaced.

import { Membership } from '#src/core/apply/index.ts'
import { RowList } from '#support/core/mvcc.ts'
import type { AuthTokenProvider } from '#src/core/auth/index.ts'
import { EMPTY_BYTES } from '#src/base/index.ts'
import type { SeededRandom } from '#support/base.ts'
import type { LocalChannel } from '#src/api/invoker/index.ts'
import { InProcessNetwork } from '#src/server/embed/in-process-network.ts'
import { type Backend, type BackendRow, type Bucket, silentLogger } from '#src/env/index.ts'
import { type LoginParts, type Member, createRestoredLog } from '#src/member/index.ts'
import { appliedRows } from '#support/member/snapshot.ts'
import { MemoryLogProvider } from '#support/member.ts'
import { MemoryDisk, MemoryStores } from '#src/storage/index.ts'
import type { StateStorage } from '#src/server/index.ts'
import { type SimServer, bootstrapFlags, createServer, peerUrl } from '../cluster/server.ts'
import { ProcessClock, type Timeline } from './clock.ts'
import type { Truth } from './truth.ts'

export const NAMES = ['a', 'b', 'c']
const HEARTBEAT_MS = 250
const ELECTION_TICKS = 5
export const ELECTION_MS = HEARTBEAT_MS * ELECTION_TICKS
const FLAGS = [
  `--heartbeat-interval=${HEARTBEAT_MS}`,
  `--election-timeout=${ELECTION_MS}`,
  '--backend-batch-interval=5s',
]
/** A restore leaves out the members, and the position in the old log. */
const RESTORED: readonly Bucket[] = ['auth', 'authRoles', 'authUsers', 'key', 'lease', 'meta']
const POSITION = ['consistent_index', 'term', 'confState']

export interface Node {
  readonly member: Member
  readonly backend: Backend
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
  #network!: InProcessNetwork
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
    this.#network = new InProcessNetwork(new ProcessClock(this.#timeline), () => undefined)
    const servers = []
    for (const name of NAMES) servers.push(await this.#create(name, token, snapshot))
    this.#truth.begin(servers[0]!.member.revision)
    await Promise.all(servers.map(({ open }) => open()))
    this.nodes = servers.map(({ server, member, state: { backend }, clock }) => ({
      member,
      backend,
      clock,
      channel: server.channel!,
      calls: new Set(),
    }))
  }

  stop(): void {
    const { nodes } = this
    this.nodes = []
    for (const { member, clock, calls } of nodes) {
      this.#network.isolate(member.id)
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
    this.#network.isolate(member.id)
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
    this.#network.rejoinAll()
    for (const { clock } of this.nodes) clock.resume()
  }

  expireTokens(): void {
    this.#tokenGeneration++
  }

  async #create(
    name: string,
    token: string,
    snapshot: readonly BackendRow[],
  ): Promise<SimServer & Pick<Node, 'clock'>> {
    const clock = new ProcessClock(this.#timeline)
    const storage = { stores: new MemoryStores(new MemoryDisk(clock)), log: new MemoryLogProvider() }
    if (snapshot.length > 0) await restore(storage, name, token, snapshot)
    const host = {
      clock,
      logger: silentLogger,
      storage,
      peers: this.#network,
      onFatal: (error: Error) => this.#truth.violate(`a member has failed: ${error.message}`),
      onRemoved: () => undefined,
    }
    const server = await createServer(name, host, {
      flags: [...FLAGS, ...bootstrapFlags(NAMES, token)],
      parts: { random: this.#random.fork(), login: this.#login() },
    })
    server.state.store.onCommit(this.#truth)
    return { ...server, clock }
  }

  /** Tokens work like JWTs: they carry the auth revision of their login, so a new role makes them old. */
  #login(): LoginParts {
    const nothing = (): void => undefined
    const tokens: AuthTokenProvider = {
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

/** Creates the log and the store of a restored member, like `quorate snapshot restore`. */
async function restore(
  { stores, log }: StateStorage,
  ownName: string,
  token: string,
  snapshot: readonly BackendRow[],
): Promise<void> {
  const initial = NAMES.map((name) => ({ name, peerUrls: [peerUrl(name)] }))
  const { members, point } = await createRestoredLog(log, { kind: 'new', initial, ownName, token }, () => EMPTY_BYTES)
  const added = new RowList()
  const membership = new Membership(added, 1)
  for (const member of members) membership.add(member)
  const store = await stores.open('store')
  await store.write([...snapshot, ...added.rows, ...appliedRows(point.index, point.term)])
}
