// Slots for members that all have the same command line, and a cluster that runs in the first `size` of them.
import type { CertificateLab } from '#support/net/tls/certificates.ts'
import type { ClusterMember } from '../../support/cluster.ts'
import type { HashKVResponse, MemberListResponse } from '../../support/messages.ts'
import { quorateCommand } from '../../support/quorate-command.ts'
import { secured } from '../../support/secure-cluster.ts'
import { waitFor } from '../../support/wait.ts'
import type { Workbench } from '../../support/workbench.ts'

const PLACES = 5
/** Two members join one after the other, each with pauses of seconds, on a machine that does much else. */
const HEALTHY_MS = 300_000
const CALL_MS = 2_000

const ROOT = { name: 'root', password: 'secret' }
export const APP = { name: 'app', password: 'secret' }

export interface PlacesOptions {
  /** Value of `--quorate-expect`: members that the cluster begins with. */
  readonly expect: number
  readonly lab: CertificateLab
}

export class Slots {
  readonly expect: number
  readonly members: readonly ClusterMember[]
  /** Number of members that the operator wants. */
  size: number
  readonly #bench: Workbench
  readonly #env: Readonly<Record<string, string>>
  #clusterId: string | undefined
  /** Ids of members whose disks were lost, or that left. None of them may come back. */
  readonly #gone = new Set<string>()
  readonly #ids = new Map<ClusterMember, string>()

  private constructor(bench: Workbench, members: readonly ClusterMember[], { expect, lab }: PlacesOptions) {
    this.expect = this.size = expect
    this.members = members
    this.#bench = bench
    this.#env = {
      ETCDCTL_CACERT: lab.path('ca.crt'),
      ETCDCTL_CERT: lab.path('client.crt'),
      ETCDCTL_KEY: lab.path('client.key'),
      ETCDCTL_USER: `${ROOT.name}:${ROOT.password}`,
    }
  }

  static async make(bench: Workbench, options: PlacesOptions): Promise<Slots> {
    const flags = [
      ...[`--quorate-expect=${options.expect}`, '--bcrypt-cost=4'],
      // New members get snapshots, and continue with the log.
      ...['--snapshot-count=500', '--experimental-snapshot-catchup-entries=100'],
    ]
    const cluster = await bench.makeCluster(secured(options.lab, { size: PLACES, flags }))
    const initialCluster = cluster.initialCluster()
    for (const member of cluster.members) member.useFlags({ state: 'auto', initialCluster })
    return new Slots(bench, cluster.members, options)
  }

  /** Members that should run. */
  get wanted(): readonly ClusterMember[] {
    return this.members.slice(0, this.size)
  }

  /** The next state in this slot belongs to a new member. */
  forget(member: ClusterMember): void {
    const id = this.#ids.get(member)
    if (id !== undefined) this.#gone.add(id)
    this.#ids.delete(member)
  }

  wipe(member: ClusterMember): void {
    member.wipe()
    this.forget(member)
  }

  /** Ends the membership as a `preStop` hook does, and then the process. */
  async leave(member: ClusterMember): Promise<void> {
    const args = ['leave', `--endpoints=${member.endpoint}`, '--command-timeout=60s']
    const { code, stderr } = await quorateCommand(this.#bench, args, this.#env)
    if (code !== 0) throw new Error(`${member.name} did not leave: ${stderr}`)
    const exit = await member.terminate()
    if (exit.code !== 0 && exit.signal !== 'SIGTERM') throw new Error(`${member.name} ended with ${exit.code}`)
    this.forget(member)
  }

  /** Resolves once exactly the wanted members are there, all as voters of the one cluster, and follow one leader. */
  async healthy(): Promise<void> {
    let why = ''
    const probe = async (): Promise<boolean> => {
      why = await this.#whyNotHealthy()
      return why === ''
    }
    await waitFor('healthy cluster', probe, {
      timeoutMs: HEALTHY_MS,
      intervalMs: 100,
      detail: () => `${why}\n${this.#logs()}`,
    })
  }

  /** Starts a member again that has ended for that, as supervisors do. */
  async #supervise(member: ClusterMember): Promise<void> {
    if (member.running) return
    const { code } = await member.exited
    const isMeant = code === 1 && /the next start|started anew before there was a leader/.test(member.log)
    if (!isMeant) throw new Error(`${member.name} has ended by itself with ${code}: ${member.log.slice(-4000)}`)
    this.forget(member)
    member.launch()
  }

  async #whyNotHealthy(): Promise<string> {
    const { wanted } = this
    for (const member of wanted) await this.#supervise(member)
    const statuses = await Promise.all(wanted.map((member) => member.status()))
    for (const [i, status] of statuses.entries()) {
      const member = wanted[i]!
      if (status === undefined) return `${member.name} does not answer`
      const { cluster_id: clusterId, member_id: id } = status.header
      this.#clusterId ??= clusterId
      if (clusterId !== this.#clusterId) throw new Error(`${member.name} is in a second cluster:\n${this.#logs()}`)
      if (this.#gone.has(id)) throw new Error(`${member.name} is back under the id of a member that is gone`)
      this.#ids.set(member, id)
      if (status.leader === '0' || status.leader !== statuses[0]!.leader) return `${member.name} has another leader`
    }
    const list = await wanted[0]!.client.attempt<MemberListResponse>('Cluster/MemberList', {}, { timeoutMs: CALL_MS })
    if (!list.ok) return list.failure.message
    const listed = list.value.members.map(({ name, isLearner }) => `${name}${isLearner ? ' (learner)' : ''}`).sort()
    return listed.join() === wanted.map(({ name }) => name).join() ? '' : `the members are ${listed.join()}`
  }

  /** Returns the different hashes of the store at `revision`. */
  async hashesAt(revision: number): Promise<string[]> {
    return waitFor(
      `hashes at ${revision}`,
      async () => {
        const outcomes = await Promise.all(
          this.wanted.map(({ client }) => client.attempt<HashKVResponse>('Maintenance/HashKV', { revision })),
        )
        const found = outcomes.flatMap((outcome) => (outcome.ok ? [outcome.value] : []))
        const isComparable = new Set(found.map((each) => each.compact_revision)).size === 1
        return found.length === outcomes.length && isComparable && [...new Set(found.map(({ hash }) => String(hash)))]
      },
      { timeoutMs: HEALTHY_MS, intervalMs: 100 },
    )
  }

  /** Enables authentication. The certificate of raw clients names an administrator; programs log in. */
  async enableAuth(): Promise<void> {
    const everything = { permType: 2, key: Buffer.of(0), range_end: Buffer.of(0) }
    for (const [path, request] of [
      ['UserAdd', ROOT],
      ['UserAdd', APP],
      ['UserAdd', { name: 'client', options: { no_password: true } }],
      ['RoleAdd', { name: 'root' }],
      ['RoleAdd', { name: 'app' }],
      ['RoleGrantPermission', { name: 'app', perm: everything }],
      ['UserGrantRole', { user: 'root', role: 'root' }],
      ['UserGrantRole', { user: 'client', role: 'root' }],
      ['UserGrantRole', { user: 'app', role: 'app' }],
      ['AuthEnable', {}],
    ] as const) {
      await this.wanted[0]!.client.call(`Auth/${path}`, request)
    }
  }

  #logs(): string {
    return this.members.map(({ name, log }) => `\n--- ${name}\n${log.slice(-3000)}`).join('')
  }
}
