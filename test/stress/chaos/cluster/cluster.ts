// A cluster whose peer connections go through proxies, and whose membership changes while faults are injected.
// oxlint-disable-next-line eslint-js/no-restricted-syntax -- the token must differ between clusters of one seed
import { randomBytes } from 'node:crypto'
import { mkdirSync, readFileSync } from 'node:fs'
import type { SeededRandom } from '#support/base.ts'
import type { Exit } from '../../../support/child.ts'
import { Cluster, type ClusterMember, freeAddress } from '../../../support/cluster.ts'
import { type StatusResponse } from '../../../support/messages.ts'
import { storageEnvironment } from '../../../support/object-storage.ts'
import { HANG_MS, waitFor } from '../../../support/wait.ts'
import { WITNESS_FLAG, waitProtected } from '../../../support/witness.ts'
import type { ReferenceVersion } from '../../../support/reference-etcd.ts'
import { Network } from './network.ts'

const HEARTBEAT_MS = 100
export const ELECTION_TIMEOUT_MS = 1000

const PROBE_TIMEOUT_MS = 500
const HEALTHY_TIMEOUT_MS = 60_000
const MEMBER_CALL_TIMEOUT_MS = 8_000
/** Changes of the membership are refused until the cluster has been connected for 5 s. */
const MEMBER_CHANGE_TIMEOUT_MS = 60_000

const REPLICA_FLAGS = ['--quorate-learner-reads']
/** Every second replica has a bound on its lag. */
const BOUNDED_FLAGS = [...REPLICA_FLAGS, '--quorate-learner-max-lag=2s']

/** Name of the witness's store in the network. */
export const BUCKET_HOST = 'bucket'
const CLAIM_TEXT = '"claimed the witness, and serves alone"'

export type Subject = 'etcd' | 'quorate'

export interface ChaosClusterOptions {
  readonly subject: Subject
  /**
   * Versions of real etcd that the first members run instead, one each. A member that is added later runs the program
   * of an old one.
   */
  readonly etcd?: readonly ReferenceVersion[]
  readonly size: number
  /** Number of read replicas beside the `size` voters; they run quorate. */
  readonly replicas?: number
  readonly directory: string
  readonly random: SeededRandom
  readonly flags?: readonly string[]
  /** URL of an S3 server for a witness. Members reach it through the network, so faults can cut them off from it. */
  readonly storageUrl?: string | undefined
  /** Waits for a recovery until it is a hang. */
  readonly isPatient?: boolean
}

interface MemberInfo {
  readonly ID: string
  readonly name: string
  readonly isLearner: boolean
  readonly peerURLs: readonly string[]
}

export class ChaosCluster {
  readonly network: Network
  /** Unexpected exits of processes. */
  readonly accidents: string[] = []
  readonly #options: ChaosClusterOptions
  /** All members that were ever created. */
  readonly #processes: Cluster
  /** Current members, read replicas included. */
  #members: ClusterMember[] = []
  readonly #replicas = new Set<ClusterMember>()
  readonly #etcdMembers = new Set<ClusterMember>()
  /** Removed members. Their processes may still run, and exit by themselves. */
  #former: ClusterMember[] = []
  /** Environment of the members, if they have a witness. */
  #witnessEnv: Record<string, string> | undefined

  private constructor(options: ChaosClusterOptions) {
    this.#options = options
    this.#processes = new Cluster({
      kind: 'quorate',
      size: 0,
      directory: options.directory,
      logsToFiles: true,
      onUnexpectedExit: (member, exit) => {
        if (!this.#former.includes(member)) this.accidents.push(describeAccident(member, exit))
      },
    })
    const pids = (): Map<string, number> => new Map(this.#processes.running.map(({ name, pid }) => [name, pid]))
    this.network = new Network(options.random.fork(), pids)
  }

  /** Resolves once all members respond. */
  static async start(options: ChaosClusterOptions): Promise<ChaosCluster> {
    const cluster = new ChaosCluster(options)
    mkdirSync(options.directory, { recursive: true })
    if (options.storageUrl !== undefined) {
      const port = await cluster.network.add(BUCKET_HOST, Number(new URL(options.storageUrl).port))
      cluster.#witnessEnv = storageEnvironment(`http://127.0.0.1:${port}`, options.directory)
    }
    for (let i = 0; i < options.size; i++) cluster.#members.push(await cluster.#create())
    const initialCluster = cluster.#processes.initialCluster()
    const token = randomBytes(8).toString('hex')
    try {
      for (const member of cluster.#members) member.launch({ initialCluster, state: 'new', token })
      await cluster.waitHealthy()
      for (let i = 0; i < (options.replicas ?? 0); i++) {
        await cluster.#join(await cluster.#create(i % 2 === 0 ? REPLICA_FLAGS : BOUNDED_FLAGS), true)
        await cluster.waitHealthy()
      }
    } catch (error) {
      await cluster.close()
      throw error
    }
    return cluster
  }

  /** Members that vote, or are about to. */
  get members(): readonly ClusterMember[] {
    return this.#members.filter((member) => !this.isReplica(member))
  }

  get replicas(): readonly ClusterMember[] {
    return this.#members.filter((member) => this.isReplica(member))
  }

  get all(): readonly ClusterMember[] {
    return this.#members
  }

  get names(): string[] {
    return this.#members.map(({ name }) => name)
  }

  get hasWitness(): boolean {
    return this.#witnessEnv !== undefined
  }

  /** Names of all ends of links: the members, and the store of their witness. */
  get hosts(): string[] {
    return [...this.names, ...(this.hasWitness ? [BUCKET_HOST] : [])]
  }

  /** Number of claims of the witness that members have logged. */
  get claims(): number {
    const logs = this.#processes.members.map(({ dataDir }) => readFileSync(`${dataDir}.log`, 'utf8'))
    return logs.join().split(CLAIM_TEXT).length - 1
  }

  isReplica(member: ClusterMember): boolean {
    return this.#replicas.has(member)
  }

  /** Returns the names of all other members. */
  others(...some: readonly ClusterMember[]): string[] {
    return this.#members.filter((member) => !some.includes(member)).map(({ name }) => name)
  }

  /** Returns the member that claims to be the leader, with the highest term; undefined when there is none. */
  async maybeLeader(): Promise<{ member: ClusterMember; term: number } | undefined> {
    const statuses = await Promise.all(
      this.#members.map(async (member) => ({ member, status: await quickStatus(member) })),
    )
    let leader: { member: ClusterMember; term: number } | undefined
    for (const { member, status } of statuses) {
      if (status === undefined || status.leader === '0' || status.leader !== status.header.member_id) continue
      const term = Number(status.raftTerm)
      if (leader === undefined || term > leader.term) leader = { member, term }
    }
    return leader
  }

  async leader(): Promise<ClusterMember> {
    const found = await waitFor('leader', () => this.maybeLeader(), {
      timeoutMs: this.#healthyTimeoutMs(),
      intervalMs: 20,
    })
    return found.member
  }

  /**
   * Waits until all members agree on the leader and serve linearizable reads, and a witness protects them.
   * @throws when that takes too long.
   */
  async waitHealthy(): Promise<void> {
    let last = ''
    const startMs = performance.now()
    // Short probes time a quick recovery exactly, but members on a busy machine never answer them all at once.
    const probeMs = (): number => Math.max(PROBE_TIMEOUT_MS, Math.round((performance.now() - startMs) / 2))
    await waitFor('healthy cluster', async () => (last = await this.#unhealthy(probeMs())) === '', {
      timeoutMs: this.#healthyTimeoutMs(),
      intervalMs: 50,
      detail: () => `(${last})`,
    })
    await this.waitProtected()
  }

  /** Until then a pair may rightly stop at the next failure. Resolves at once without a witness. */
  async waitProtected(): Promise<void> {
    if (this.hasWitness) await waitProtected(this.members, this.#healthyTimeoutMs())
  }

  /** Resolves with the time in milliseconds until another member leads in a later term. */
  async timeElection(old: ClusterMember, term: number, sinceMs: number): Promise<number> {
    await waitFor(
      'new leader',
      async () => {
        const leader = await this.maybeLeader()
        return leader !== undefined && leader.member !== old && leader.term > term
      },
      { timeoutMs: this.#healthyTimeoutMs(), intervalMs: 10 },
    )
    return performance.now() - sinceMs
  }

  /** Adds a new member to the cluster and starts it. It may still be catching up. */
  async add(learner: boolean): Promise<ClusterMember> {
    const member = await this.#create()
    await this.#join(member, learner)
    return member
  }

  /** Adds a removed member again with the same name and addresses, an empty directory and a new id. */
  async addAgain(member: ClusterMember): Promise<void> {
    await member.kill()
    member.wipe()
    this.#former = this.#former.filter((other) => other !== member)
    await this.#join(member, this.isReplica(member))
  }

  async #join(member: ClusterMember, learner: boolean): Promise<void> {
    const request = { peerURLs: [member.peerUrl], isLearner: learner }
    const { members } = await this.#change<{ members: MemberInfo[] }>('Cluster/MemberAdd', request)
    const known = members.map((info) => `${info.name === '' ? member.name : info.name}=${info.peerURLs[0]}`)
    this.#members = [...this.#members, member]
    member.launch({ initialCluster: known.join(','), state: 'existing', token: 'of-the-cluster' })
  }

  async promote(member: ClusterMember): Promise<void> {
    await this.#change('Cluster/MemberPromote', { ID: (await this.#infoOf(member)).ID })
  }

  /** Removes a member; its process continues until it learns that. */
  async remove(member: ClusterMember): Promise<void> {
    const { ID } = await this.#infoOf(member)
    this.#members = this.#members.filter((other) => other !== member)
    this.#former.push(member)
    await this.#change('Cluster/MemberRemove', { ID })
  }

  /**
   * Restarts `member` as a cluster of one. Returns the other members, which can be added again.
   * All processes must have exited.
   */
  async abandonOthers(member: ClusterMember): Promise<readonly ClusterMember[]> {
    const lost = this.#members.filter((other) => other !== member)
    this.#members = [member]
    // The checks read the whole history at the end, so it must not be compacted.
    const keepsHistory = this.#etcdMembers.has(member) ? [] : ['--quorate-bump-revision=0']
    member.launch({}, ['--force-new-cluster', ...keepsHistory])
    await this.waitHealthy()
    await member.kill()
    member.launch()
    await this.waitHealthy()
    return lost
  }

  /** Stops a removed member and deletes its data. */
  async discard(member: ClusterMember): Promise<void> {
    await member.close()
    member.wipe()
    this.network.remove(member.name)
  }

  async close(): Promise<void> {
    await this.#processes.close()
    this.network.close()
  }

  #healthyTimeoutMs(): number {
    return this.#options.isPatient === true ? HANG_MS : HEALTHY_TIMEOUT_MS
  }

  async #create(replicaFlags: readonly string[] = []): Promise<ClusterMember> {
    const { subject, size, flags = [], etcd = [], replicas = 0 } = this.#options
    const isReplica = replicaFlags.length > 0
    const created = this.#processes.members.length
    const version = subject === 'etcd' ? '3.5' : etcd[created % size]
    const { client, peer: peerBehindProxy } = await freeAddress()
    const peer = await this.network.add(`m${created + 1}`, peerBehindProxy)
    const member = await this.#processes.prepare({ client, peer, peerBehindProxy })
    const extra = [
      ...[`--heartbeat-interval=${HEARTBEAT_MS}`, `--election-timeout=${ELECTION_TIMEOUT_MS}`],
      ...['--experimental-watch-progress-notify-interval=1s', '--logger=zap', '--log-level=info'],
      ...(replicas === 0 ? [] : [`--${version === '3.5' ? 'experimental-' : ''}max-learners=${replicas + 1}`]),
      ...(this.hasWitness ? [WITNESS_FLAG] : []),
      ...replicaFlags,
      ...flags,
    ]
    if (this.#witnessEnv !== undefined) member.useFlags({ env: this.#witnessEnv })
    if (isReplica) this.#replicas.add(member)
    if (isReplica || version === undefined) member.useFlags({ extra })
    else {
      this.#etcdMembers.add(member)
      member.useFlags({ kind: 'reference', version, extra: version === '3.5' ? extra : extra.map(withoutExperimental) })
    }
    return member
  }

  /** Describes the first problem; '' when all members are healthy. */
  async #unhealthy(timeoutMs: number): Promise<string> {
    const leaders = new Set<string>()
    for (const member of this.#members) {
      const status = await statusWithin(member, timeoutMs)
      if (status === undefined) return `${member.name} does not answer`
      if (status.leader === '0') return `${member.name} knows no leader`
      leaders.add(`${status.leader} in term ${status.raftTerm}`)
    }
    if (leaders.size > 1) return `leaders ${[...leaders].join(' and ')}`
    const reads = await Promise.all(
      this.#members.map(async (member) => {
        const read = await member.client.attempt('KV/Range', { key: Buffer.from('health') }, { timeoutMs })
        return read.ok || (read.failure.details === LEARNER_REFUSAL && !this.isReplica(member))
          ? ''
          : `${member.name}: ${read.failure.message}`
      }),
    )
    return reads.find((text) => text !== '') ?? ''
  }

  async #infoOf(member: ClusterMember): Promise<MemberInfo> {
    const { members } = await this.#change<{ members: MemberInfo[] }>('Cluster/MemberList', {})
    const info = members.find(({ peerURLs }) => peerURLs.includes(member.peerUrl))
    if (info === undefined) throw new Error(`${member.name} is not in the member list`)
    return info
  }

  /**
   * Asks the leader, and retries refusals that pass. An addition or removal that was applied without a response counts
   * as done.
   */
  async #change<T>(method: string, request: object): Promise<T> {
    let last = ''
    return waitFor(
      method,
      async () => {
        const leader = (await this.maybeLeader())?.member ?? [...this.#members, ...this.#former].find((m) => m.running)
        const outcome = await leader?.client.attempt<T>(method, request, { timeoutMs: MEMBER_CALL_TIMEOUT_MS })
        if (outcome?.ok === true) return outcome.value
        last = outcome?.failure.message ?? 'nobody to ask'
        return ALREADY_DONE.has(outcome?.failure.details ?? '') ? this.#listNow<T>(leader!) : undefined
      },
      { timeoutMs: MEMBER_CHANGE_TIMEOUT_MS, intervalMs: 200, detail: () => `(${last})` },
    )
  }

  async #listNow<T>(member: ClusterMember): Promise<T | undefined> {
    const list = await member.client.attempt<T>('Cluster/MemberList', {}, { timeoutMs: MEMBER_CALL_TIMEOUT_MS })
    return list.ok ? list.value : undefined
  }
}

/** Returns undefined without a response in time, and at once for a member that cannot respond. */
export const quickStatus = (member: ClusterMember): Promise<StatusResponse | undefined> =>
  statusWithin(member, PROBE_TIMEOUT_MS)

const statusWithin = async (member: ClusterMember, timeoutMs: number): Promise<StatusResponse | undefined> =>
  member.running && !member.isPaused ? member.status(timeoutMs) : undefined

/** etcd 3.6 renamed these flags, and 3.7 does not know the old names. */
const withoutExperimental = (flag: string): string => flag.replace(/^--experimental-/, '--')

const LEARNER_REFUSAL = 'etcdserver: rpc not supported for learner'
/** Refusals of a retry whose first attempt was applied. */
const ALREADY_DONE = new Set([
  'etcdserver: Peer URLs already exists',
  'etcdserver: member not found',
  'etcdserver: can only promote a learner member',
])

const describeAccident = ({ name, log, incarnation }: ClusterMember, { code, signal }: Exit): string =>
  `${name} (process ${incarnation}) ended with ${signal ?? `code ${code}`}: ${log.slice(-3000)}`
