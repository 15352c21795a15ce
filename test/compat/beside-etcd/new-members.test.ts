// The members of a live cluster are replaced by new ones: each joins as a learner with an empty directory, is promoted,
// and an old one is removed. First quorate replaces etcd, then etcd quorate.
//
//   VERSIONS=3.5,3.6 node test/compat/beside-etcd/new-members.test.ts   other releases of etcd; default 3.7
import t, { type Test } from 'tap'
import type { Cluster, ClusterMember } from '../../support/cluster.ts'
import { Ledger } from '../../support/ledger.ts'
import type { MemberListResponse } from '../../support/messages.ts'
import { missingReference, type ReferenceVersion } from '../../support/reference-etcd.ts'
import { type ServerKind, subjectKind } from '../../support/server.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const VERSIONS = (process.env.VERSIONS ?? '3.7').split(',') as ReferenceVersion[]
/** Newcomers need a snapshot, since the log no longer begins with its first entry. */
const FLAGS = ['--snapshot-count=100']
const FIRST_WRITES = 400
/** Writes go on for a minute, mostly while a change of the members is still refused. */
const WRITE_PAUSE_MS = 20
const TIMEOUT_MS = 60_000

async function replaceAll(t: Test, cluster: Cluster, current: ClusterMember[], kind: ServerKind): Promise<void> {
  for (const old of [...current]) {
    const joining = await cluster.add(current.at(-1)!, current, true)
    // The newcomer asks any member for the list, and exits if that one has not applied the addition yet.
    for (const { name, client } of current) {
      await waitFor(`the addition on ${name}`, async () => {
        const { members } = await client.call<MemberListResponse>('Cluster/MemberList')
        return members.some(({ peerURLs }) => peerURLs.includes(joining.peerUrl))
      })
    }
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
    `new members replace those of etcd ${version}, and etcd members replace them again`,
    { skip: missingReference(version) },
    async (t) => {
      const workbench = new Workbench(t)
      const cluster = await workbench.startCluster({ kind: 'reference', version, size: 3, flags: FLAGS })
      const current = [...cluster.members]
      const ledger = new Ledger({ lanes: 2, pauseMs: WRITE_PAUSE_MS, timeoutMs: 3000 })
      const writer = workbench.own(ledger.startWriting(current))
      await ledger.progress(FIRST_WRITES)
      await t.test('to quorate', (t) => replaceAll(t, cluster, current, subjectKind))
      await t.test('to etcd', (t) => replaceAll(t, cluster, current, 'reference'))
      await writer.close()
      t.same(await ledger.lostOn(current[0]!), [], `${ledger.size} acknowledged writes are there`)
    },
  )
}
