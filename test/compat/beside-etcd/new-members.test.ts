// The members of a live cluster give way to new ones: each joins as a learner with an empty directory, is promoted, and an
// old one is removed. First etcd gives way to quorate, then quorate to etcd.
//
//   VERSIONS=3.5,3.6 node dist-test/test/compat/beside-etcd/new-members.test.js      other releases of etcd; default 3.7
import t, { type Test } from 'tap'
import type { Cluster, ClusterMember } from '../../support/cluster.js'
import type { PutResponse, RangeResponse } from '../../support/messages.js'
import { missingReference, type ReferenceVersion } from '../../support/reference-etcd.js'
import { type ServerKind, subjectKind } from '../../support/server.js'
import { delay, waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'

const VERSIONS = (process.env.VERSIONS ?? '3.7').split(',') as ReferenceVersion[]
/** Newcomers need a snapshot, since the log no longer begins with its first entry. */
const FLAGS = ['--snapshot-count=100']
const FIRST_WRITES = 400
const TIMEOUT_MS = 60_000

t.setTimeout(10 * 60_000)

/** Writes through one member after the other, whoever belongs to the cluster. */
class Writer {
  readonly #members: readonly ClusterMember[]
  readonly #acknowledged: string[] = []
  readonly #done: Promise<void>
  #isOver = false

  constructor(members: readonly ClusterMember[]) {
    this.#members = members
    this.#done = this.#run()
  }

  get count(): number {
    return this.#acknowledged.length
  }

  /** Returns the acknowledged writes that the cluster does not have. */
  async finish({ client }: ClusterMember): Promise<string[]> {
    await this.close()
    const { kvs } = await client.call<RangeResponse>('KV/Range', { key: Buffer.of(0), range_end: Buffer.of(0) })
    const found = new Set(kvs.map(({ key, mod_revision }) => `${key.toString()} ${mod_revision}`))
    return this.#acknowledged.filter((write) => !found.has(write))
  }

  async close(): Promise<void> {
    this.#isOver = true
    await this.#done
  }

  async #run(): Promise<void> {
    for (let i = 0; !this.#isOver; i++) {
      const member = this.#members[i % this.#members.length]!
      const put = { key: Buffer.from(`key ${i}`), value: Buffer.from('v') }
      const outcome = await member.client.attempt<PutResponse>('KV/Put', put, { timeoutMs: 3000 })
      if (outcome.ok) this.#acknowledged.push(`key ${i} ${outcome.value.header.revision}`)
      else await delay(5)
    }
  }
}

async function giveWay(t: Test, cluster: Cluster, current: ClusterMember[], kind: ServerKind): Promise<void> {
  for (const old of [...current]) {
    const joining = await cluster.add(current.at(-1)!, current, true)
    await joining.start({ kind })
    const ID = await joining.id()
    const promote = async (): Promise<boolean> =>
      (await current[0]!.client.attempt('Cluster/MemberPromote', { ID }, { timeoutMs: 5000 })).ok
    await waitFor(`the promotion of ${joining.name}`, promote, { timeoutMs: TIMEOUT_MS, intervalMs: 200 })
    const oldId = await old.id()
    current.push(joining)
    current.splice(current.indexOf(old), 1)
    const remove = async (): Promise<boolean> =>
      (await joining.client.attempt('Cluster/MemberRemove', { ID: oldId }, { timeoutMs: 5000 })).ok
    await waitFor(`the removal of ${old.name}`, remove, { timeoutMs: TIMEOUT_MS, intervalMs: 200 })
    await old.exited
    // A change that is sent to a leader that has just left is lost, as with etcd.
    await cluster.leader(current)
    const hashes = await cluster.hashes(current)
    t.equal(
      new Set(hashes.map(({ hash }) => hash)).size,
      1,
      `${joining.name} (${kind}) has taken the place of ${old.name}`,
    )
  }
}

for (const version of VERSIONS) {
  t.test(
    `etcd ${version} gives way to new members, and they to etcd`,
    { skip: missingReference(version) },
    async (t) => {
      const workbench = new Workbench(t)
      const cluster = await workbench.startCluster({ kind: 'reference', version, size: 3, flags: FLAGS })
      const current = [...cluster.members]
      const writer = workbench.own(new Writer(current))
      await waitFor('the first writes', () => writer.count >= FIRST_WRITES, { timeoutMs: TIMEOUT_MS })
      await t.test('to quorate', (t) => giveWay(t, cluster, current, subjectKind))
      await t.test('to etcd', (t) => giveWay(t, cluster, current, 'reference'))
      t.same(await writer.finish(current[0]!), [], `${writer.count} acknowledged writes are there`)
    },
  )
}
