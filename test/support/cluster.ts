// A cluster under test: one to seven members, real etcd or quorate. Each is a process that can be killed, paused, wiped
// and restarted, also as the other program. Members are named m1, m2 ... in order of creation.
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { Child, type ChildOptions, type Exit } from './child.ts'
import { GrpcClient, type GrpcClientOptions } from './grpc-client.ts'
import type { HashKVResponse, StatusResponse } from './messages.ts'
import { freePort } from './ports.ts'
import { READY_INTERVAL_MS, READY_LINE, serverCommand, type ServerKind } from './server.ts'
import { HANG_MS, waitFor } from './wait.ts'

const START_ATTEMPTS = 3
const STATUS_TIMEOUT_MS = 1_000

/**
 * Flags for tests that an election would fail: the leader outlasts a stall of 8 s. The heartbeat stays short, since it
 * paces the return of a follower and the succession of a killed leader. No lease is shorter than 15 s.
 */
export const STEADY_LEADER = ['--heartbeat-interval=300', '--election-timeout=10000'] as const
/**
 * Flags for tests that `STEADY_LEADER` would hold up: they wait until a lost quorum is noticed, or until real etcd
 * elects. The leader outlasts only about 2.5 s.
 */
export const SLOW_ELECTIONS = ['--heartbeat-interval=300', '--election-timeout=3000'] as const

/** Ports of a member on 127.0.0.1. */
export interface Address {
  readonly client: number
  readonly peer: number
  /** Port that the member listens on for peers, if a proxy has the advertised one. */
  readonly peerBehindProxy?: number
}

export interface ClusterOptions {
  readonly kind: ServerKind
  /** Version of the reference etcd; default 3.7. */
  readonly version?: string
  readonly size: number
  /** `mainPath` for the first start of each member. */
  readonly mainPaths?: readonly (string | undefined)[]
  /** Directory for the members' data directories. */
  readonly directory: string
  /** Scheme of the peer URLs; default http. */
  readonly peerScheme?: 'http' | 'https'
  /** TLS options for clients, when `flags` enable TLS; default: no TLS. */
  readonly clientTls?: GrpcClientOptions['tls']
  /** Additional flags for every member; a later flag wins over an earlier one. */
  readonly flags?: readonly string[]
  /** Complete environment of every member; default: that of a `Child`. */
  readonly env?: Record<string, string> | undefined
  readonly token?: string
  /** Addresses of the first members, where equal ids need equal ports; the others get free ones. */
  readonly addresses?: readonly Address[]
  /** Appends the output of each member to NAME.log in `directory`. */
  readonly logsToFiles?: boolean
  /** Called when a process exits without `kill` or `terminate`. */
  readonly onUnexpectedExit?: (member: ClusterMember, exit: Exit) => void
  /** Starts a process; default: as a plain `Child`, which only `close` ends. */
  readonly spawn?: ((path: string, args: readonly string[], options?: ChildOptions) => Child) | undefined
}

/** Flags that differ in one start of a member. */
export interface StartFlags {
  readonly initialCluster?: string
  /** Omits all `--initial-...` flags: a member with data takes its cluster from there. */
  readonly withoutInitial?: boolean
  readonly state?: 'new' | 'existing' | 'auto' | 'join'
  readonly token?: string
  /** Program of this start and of later ones; default: the cluster's. */
  readonly kind?: ServerKind
  /** Version of the reference etcd; default: the cluster's. */
  readonly version?: string
  /** Path of `main.js` in another build of quorate; undefined for this repository's. */
  readonly mainPath?: string | undefined
  /** Program and first arguments; overrides `kind`, `version` and `mainPath`. */
  readonly command?: readonly [string, ...string[]]
  readonly extra?: readonly string[]
  /** Replaces the cluster's. */
  readonly env?: Record<string, string>
}

export const freeAddress = async (): Promise<Address> => ({ client: await freePort(), peer: await freePort() })

export class ClusterMember {
  readonly name: string
  readonly address: Address
  readonly dataDir: string
  /** Number of processes started so far. */
  incarnation = 0
  isPaused = false
  readonly #options: ClusterOptions
  #flags: StartFlags
  #child: Child | undefined
  /** The last process that was told to exit. */
  #stopped: Child | undefined
  #client: GrpcClient | undefined

  constructor(name: string, address: Address, options: ClusterOptions, flags: StartFlags) {
    this.name = name
    this.address = address
    this.dataDir = join(options.directory, name)
    this.#options = options
    this.#flags = flags
  }

  /** Returns host:port of the client listener. */
  get endpoint(): string {
    return `127.0.0.1:${this.address.client}`
  }

  get clientUrl(): string {
    return `${this.#options.clientTls === undefined ? 'http' : 'https'}://${this.endpoint}`
  }

  get peerUrl(): string {
    return this.#peerUrlAt(this.address.peer)
  }

  get running(): boolean {
    return this.#child?.running ?? false
  }

  get pid(): number {
    return this.#started().pid
  }

  get exited(): Promise<Exit> {
    return this.#started().exited
  }

  /** Output of the current process, without the oldest part when it is long. */
  get log(): string {
    return this.#child === undefined ? '' : this.#child.stdout + this.#child.stderr
  }

  get isReady(): boolean {
    return this.log.includes(READY_LINE)
  }

  /** One client for all processes of this member: it reconnects by itself. */
  get client(): GrpcClient {
    this.#client ??= this.dial()
    return this.#client
  }

  /** Returns a client with a connection of its own; the caller closes it. */
  dial(): GrpcClient {
    return new GrpcClient(this.endpoint, { tls: this.#options.clientTls })
  }

  /** Replaces the flags of earlier starts, from the next start on. */
  useFlags(flags: StartFlags): void {
    this.#flags = { ...this.#flags, ...flags }
  }

  /** Starts a process without waiting for it. `flags` stay, as with `useFlags`; `once` are for this start only. */
  launch(flags: StartFlags = {}, once: readonly string[] = []): void {
    if (this.running) throw new Error(`${this.name} is running`)
    this.useFlags(flags)
    const { kind, version, env } = { ...this.#options, ...this.#flags }
    const { withoutInitial = false, mainPath, command, extra = [] } = this.#flags
    const { logsToFiles = false, onUnexpectedExit, spawn = (...args) => new Child(...args) } = this.#options
    const [path, ...firstArgs] =
      command ?? (mainPath === undefined ? serverCommand(kind, version).flat() : [process.execPath, mainPath])
    const args = [
      ...firstArgs,
      ...['--name', this.name, '--data-dir', this.dataDir],
      ...['--listen-client-urls', this.clientUrl, '--advertise-client-urls', this.clientUrl],
      ...['--listen-peer-urls', this.#peerUrlAt(this.address.peerBehindProxy ?? this.address.peer)],
      ...(withoutInitial ? [] : this.#initialFlags()),
      ...(this.#options.flags ?? []),
      ...extra,
      ...once,
    ]
    const child = spawn(path, args, { ...(env && { env }), ...(logsToFiles && { logPath: `${this.dataDir}.log` }) })
    this.#child = child
    this.incarnation++
    this.isPaused = false
    if (onUnexpectedExit !== undefined)
      void child.exited.then((exit) => child !== this.#stopped && onUnexpectedExit(this, exit))
  }

  /**
   * Resolves once the process reports that it is ready, which needs a quorum.
   * @throws when it ends instead.
   */
  async ready(timeoutMs = HANG_MS): Promise<void> {
    await waitFor(`"${READY_LINE}" from ${this.name}`, () => this.isReady || !this.running, {
      timeoutMs,
      intervalMs: READY_INTERVAL_MS,
      detail: () => `\n${this.log.slice(-4000)}`,
    })
    if (!this.running) throw new Error(`${this.name} ended instead of starting:\n${this.log.slice(-4000)}`)
  }

  async start(flags?: StartFlags): Promise<void> {
    this.launch(flags)
    await this.ready()
  }

  /** Sends SIGKILL. */
  async kill(): Promise<Exit> {
    this.#stopped = this.#started()
    return this.#stopped.kill()
  }

  /** Sends SIGTERM. */
  async terminate(): Promise<Exit> {
    this.#stopped = this.#started()
    return this.#stopped.terminate()
  }

  signal(signal: NodeJS.Signals): void {
    this.#child?.signal(signal)
  }

  /** Sends SIGSTOP: its connections stay open, but are not read. */
  pause(): void {
    this.isPaused = true
    this.#started().signal('SIGSTOP')
  }

  resume(): void {
    this.isPaused = false
    this.#started().signal('SIGCONT')
  }

  /** Deletes its data; the process must have ended. */
  wipe(): void {
    if (this.running) throw new Error(`${this.name} is running`)
    rmSync(this.dataDir, { recursive: true, force: true })
  }

  async status(timeoutMs = STATUS_TIMEOUT_MS): Promise<StatusResponse | undefined> {
    const outcome = await this.client.attempt<StatusResponse>('Maintenance/Status', {}, { timeoutMs })
    return outcome.ok ? outcome.value : undefined
  }

  /** Returns the member id as a decimal number; known once it serves. */
  async id(): Promise<string> {
    const status = await waitFor(`the status of ${this.name}`, () => this.status())
    return status.header.member_id
  }

  async close(): Promise<void> {
    this.#client?.close()
    this.#client = undefined
    if (this.running) await this.kill()
  }

  #peerUrlAt(port: number): string {
    return `${this.#options.peerScheme ?? 'http'}://127.0.0.1:${port}`
  }

  #initialFlags(): string[] {
    const { initialCluster = `${this.name}=${this.peerUrl}`, state = 'new', token } = this.#flags
    return [
      ...['--initial-advertise-peer-urls', this.peerUrl],
      ...['--initial-cluster', initialCluster, '--initial-cluster-state', state],
      ...['--initial-cluster-token', token ?? this.#options.token ?? 'etcd-cluster'],
    ]
  }

  #started(): Child {
    if (this.#child === undefined) throw new Error(`${this.name} was never started`)
    return this.#child
  }
}

export class Cluster {
  readonly options: ClusterOptions
  readonly members: ClusterMember[] = []

  /** Creates a cluster without members; see `make`, `start` and `prepare`. */
  constructor(options: ClusterOptions) {
    this.options = options
  }

  /** Creates a cluster without starting its members. */
  static async make(options: ClusterOptions): Promise<Cluster> {
    const cluster = new Cluster(options)
    for (let i = 0; i < options.size; i++) {
      const address = options.addresses?.[i] ?? (await freeAddress())
      cluster.members.push(new ClusterMember(`m${i + 1}`, address, options, { mainPath: options.mainPaths?.[i] }))
    }
    return cluster
  }

  /** Starts a cluster, and resolves once all members are ready. */
  static async start(options: ClusterOptions): Promise<Cluster> {
    for (let attempt = 1; ; attempt++) {
      const cluster = await Cluster.make(options)
      try {
        const initialCluster = cluster.initialCluster()
        for (const member of cluster.members) member.launch({ initialCluster })
        await Promise.all(cluster.members.map((member) => member.ready()))
        return cluster
      } catch (error) {
        await cluster.close()
        // Another process may have taken a port meanwhile; requested ports cannot be replaced.
        const taken = cluster.members.some(({ log }) => log.includes('address already in use'))
        if (attempt === START_ATTEMPTS || !taken || options.addresses !== undefined) throw error
        for (const member of cluster.members) member.wipe()
      }
    }
  }

  member(name: string): ClusterMember {
    const found = this.members.find((member) => member.name === name)
    if (found === undefined) throw new Error(`there is no member ${name}`)
    return found
  }

  /** Returns the value of --initial-cluster for these members. */
  initialCluster(members: readonly ClusterMember[] = this.members): string {
    return members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(',')
  }

  get running(): ClusterMember[] {
    return this.members.filter(({ running }) => running)
  }

  /** Creates one more member, which is not started and unknown to the others: add it first, then start it. */
  async prepare(address?: Address): Promise<ClusterMember> {
    const member = new ClusterMember(`m${this.members.length + 1}`, address ?? (await freeAddress()), this.options, {
      state: 'existing',
    })
    this.members.push(member)
    return member
  }

  /** Adds a member through `by`; it can be started then. `old` are the current members of the cluster. */
  async add(by: ClusterMember, old: readonly ClusterMember[], isLearner = false): Promise<ClusterMember> {
    const member = await this.prepare()
    // Refused until all members have been connected for some seconds.
    await waitFor(
      `the addition of ${member.name}`,
      async () => {
        const added = await by.client.attempt('Cluster/MemberAdd', { peerURLs: [member.peerUrl], isLearner })
        if (!added.ok && !/unhealthy cluster/.test(added.failure.details)) throw added.failure
        return added.ok
      },
      { intervalMs: 200 },
    )
    member.useFlags({ initialCluster: this.initialCluster([...old, member]), state: 'existing' })
    return member
  }

  /** Like `add`, and resolves once the new member is ready. */
  async join(by: ClusterMember, old: readonly ClusterMember[], isLearner = false): Promise<ClusterMember> {
    const member = await this.add(by, old, isLearner)
    await member.start()
    return member
  }

  /** Returns the leader, once all of `among` agree on it. */
  async leader(among: readonly ClusterMember[] = this.running): Promise<ClusterMember> {
    return waitFor(
      'leader that all running members know',
      async () => {
        const statuses = await Promise.all(among.map((member) => member.status()))
        const leader = statuses[0]?.leader
        if (leader === undefined || leader === '0') return undefined
        if (!statuses.every((status) => status?.leader === leader)) return undefined
        return among.find((_, i) => statuses[i]?.header.member_id === leader)
      },
      { intervalMs: 100, detail: () => this.#logs() },
    )
  }

  /** Makes `member` the leader, so that later steps are the same in every run. `STEADY_LEADER` keeps it there. */
  async lead(member: ClusterMember): Promise<void> {
    const targetID = await member.id()
    await waitFor(
      `leadership of ${member.name}`,
      async () => {
        const leader = await this.leader()
        if (leader === member) return true
        await leader.client.attempt('Maintenance/MoveLeader', { targetID }, { timeoutMs: 5_000 })
        return undefined
      },
      { intervalMs: 50 },
    )
  }

  /** Resolves once all of `among` report that they have no leader. */
  async leaderless(among: readonly ClusterMember[] = this.running): Promise<void> {
    await waitFor(
      'agreement that there is no leader',
      async () => {
        const statuses = await Promise.all(among.map((member) => member.status()))
        return statuses.every((status) => status?.leader === '0')
      },
      { intervalMs: 100 },
    )
  }

  /** Returns the HashKV of each of `among` once all have applied the same entries; the caller compares them. */
  async hashes(among: readonly ClusterMember[] = this.running): Promise<HashKVResponse[]> {
    return waitFor(
      'same revision on all members',
      async () => {
        const outcomes = await Promise.all(
          among.map(({ client }) => client.attempt<HashKVResponse>('Maintenance/HashKV', {}, { timeoutMs: 10_000 })),
        )
        const hashes = outcomes.flatMap((outcome) => (outcome.ok ? [outcome.value] : []))
        const same = new Set(hashes.map(({ header, compact_revision }) => `${header.revision} ${compact_revision}`))
        return hashes.length === among.length && same.size === 1 && hashes
      },
      { intervalMs: 100, detail: () => this.#logs() },
    )
  }

  async close(): Promise<void> {
    await Promise.all(this.members.map((member) => member.close()))
  }

  #logs(): string {
    return this.members.map(({ name, log }) => `\n--- ${name}\n${log.slice(-2000)}`).join('')
  }
}
