// A cluster of real etcd with TLS and authentication migrates to quorate and back, member by member and in place, while
// clients write, watch and hold leases.
//
//   VERSIONS=3.5,3.6 node test/compat/beside-etcd/move.test.ts      other releases of etcd; default 3.7
import t, { type Test } from 'tap'
import { CertificateLab, missingOpenssl } from '#support/net/tls/certificates.ts'
import type { Cluster, ClusterMember } from '../../support/cluster.ts'
import type {
  HashKVResponse,
  LeaseGrantResponse,
  LeaseKeepAliveResponse,
  LeaseTimeToLiveResponse,
  RangeResponse,
} from '../../support/messages.ts'
import { missingReference, type ReferenceVersion } from '../../support/reference-etcd.ts'
import { startSecureCluster } from '../../support/secure-cluster.ts'
import { type ServerKind, subjectKind } from '../../support/server.ts'
import { delay, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { Traffic } from '../../integration/upgrade/traffic.ts'

const VERSIONS = (process.env.VERSIONS ?? '3.7').split(',') as ReferenceVersion[]
const WRITES_PER_STAGE = 20
const TTL_SECONDS = 600
/** One snapshot of the log for each replacement, at least. The other program then needs the database too. */
const FLAGS = [`--snapshot-count=${5 * WRITES_PER_STAGE}`]
const RENEWAL_PAUSE_MS = 100
const RENEWAL_TIMEOUT_MS = 2_000

/** Certificates name the users. */
async function enableAuth({ client }: ClusterMember): Promise<void> {
  for (const name of ['root', 'client']) {
    await client.call('Auth/UserAdd', { name, options: { no_password: true } })
    await client.call('Auth/UserGrantRole', { user: name, role: 'root' })
  }
  await client.call('Auth/AuthEnable')
}

/** A lease whose client renews it at one member after the other. */
class RenewedLease {
  readonly id: string
  readonly wrong: string[] = []
  readonly #cluster: Cluster
  readonly #done: Promise<void>
  readonly #renewedAt = new Set<ClusterMember>()
  #isOver = false

  private constructor(cluster: Cluster, id: string) {
    this.#cluster = cluster
    this.id = id
    this.#done = this.#run()
  }

  static async grant(cluster: Cluster): Promise<RenewedLease> {
    const { client } = cluster.members[0]!
    const { ID } = await client.call<LeaseGrantResponse>('Lease/LeaseGrant', { TTL: TTL_SECONDS })
    await client.call('KV/Put', { key: Buffer.from('leased'), value: Buffer.from('v'), lease: ID })
    return new RenewedLease(cluster, ID)
  }

  /** Resolves once each member has renewed it again. */
  async progress(): Promise<void> {
    this.#renewedAt.clear()
    const isDone = (): boolean => this.#renewedAt.size === this.#cluster.members.length
    await waitFor('a renewal through each member', isDone)
  }

  async close(): Promise<void> {
    this.#isOver = true
    await this.#done
  }

  async #run(): Promise<void> {
    for (let turn = 0; !this.#isOver; turn++) {
      const member = this.#cluster.running[turn % this.#cluster.running.length]!
      const stream = member.client.stream<LeaseKeepAliveResponse>('Lease/LeaseKeepAlive')
      stream.send({ ID: this.id })
      // A stopping member ends the stream; the next turn asks another one.
      const answer = await stream.next(RENEWAL_TIMEOUT_MS).catch(() => undefined)
      if (answer !== undefined) this.#renewedAt.add(member)
      if (answer !== undefined && Number(answer.TTL) !== TTL_SECONDS)
        this.wrong.push(`${member.name}: TTL ${answer.TTL}`)
      stream.cancel()
      await delay(RENEWAL_PAUSE_MS)
    }
  }
}

/** Returns each member's hash at one recent revision. Under load, their newest revisions are seldom equal. */
async function recentHashes({ members }: Cluster): Promise<number[]> {
  const answer = <T>({ name, client }: ClusterMember, method: string, request: object): Promise<T> =>
    waitFor(`${method} at ${name}`, async () => {
      const outcome = await client.attempt<T>(method, request)
      return outcome.ok && outcome.value
    })
  const { revision } = (await answer<RangeResponse>(members[0]!, 'KV/Range', { key: Buffer.from('leased') })).header
  // A member refuses the revision until it has applied it.
  const hashes = await Promise.all(
    members.map((member) => answer<HashKVResponse>(member, 'Maintenance/HashKV', { revision })),
  )
  return hashes.map(({ hash }) => hash)
}

async function replaceEach(
  t: Test,
  cluster: Cluster,
  traffic: Traffic,
  lease: RenewedLease,
  kind: ServerKind,
): Promise<void> {
  for (const member of cluster.members) {
    const id = await member.id()
    await member.terminate()
    await traffic.progress(cluster.running, WRITES_PER_STAGE)
    await member.start({ kind })
    t.equal(await member.id(), id, `${member.name} continues as ${kind}`)
    await Promise.all([traffic.progress(cluster.members, WRITES_PER_STAGE), lease.progress()])
    t.equal(new Set(await recentHashes(cluster)).size, 1, 'equal hashes on all members')
  }
}

for (const version of VERSIONS) {
  const skip = missingReference(version) || missingOpenssl
  t.test(`migrates from etcd ${version} to quorate in place, and back`, { skip }, async (t) => {
    const workbench = new Workbench(t)
    const lab = workbench.own(new CertificateLab())
    const cluster = await startSecureCluster(workbench, lab, { kind: 'reference', version, size: 3, flags: FLAGS })
    await enableAuth(cluster.members[0]!)
    const lease = workbench.own(await RenewedLease.grant(cluster))
    const traffic = workbench.own(new Traffic(cluster))
    await traffic.progress(cluster.members, WRITES_PER_STAGE)

    await t.test('forth', (t) => replaceEach(t, cluster, traffic, lease, subjectKind))
    await t.test('back', (t) => replaceEach(t, cluster, traffic, lease, 'reference'))

    t.same(await traffic.finish(), [], `${traffic.writes} acknowledged writes are on all members and at all watchers`)
    await lease.close()
    t.same(lease.wrong, [], 'the lease was renewed throughout')
    const { client } = cluster.members[0]!
    const asked = { ID: lease.id, keys: true }
    const { keys } = await client.call<LeaseTimeToLiveResponse>('Lease/LeaseTimeToLive', asked)
    t.same(keys.map(String), ['leased'])
  })
}
