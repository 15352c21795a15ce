// Members that lag further than the log reaches back: a quorate member gets etcd's database, and an etcd member gets
// quorate's. Each program leads once. An etcd 3.7 member also gets a snapshot instead of requests of etcd 3.5, which
// would crash it.
import { connect, createServer } from 'node:net'
import t from 'tap'
import type { Cluster, ClusterMember } from '../../support/cluster.ts'
import { type Lead, insist, underOneLeader } from '../../support/elections.ts'
import { freePort } from '../../support/ports.ts'
import { type ReferenceVersion, missingReference } from '../../support/reference-etcd.ts'
import { HANG_MS, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const WRITES = 60
const VERSIONS = (process.env.VERSIONS ?? '3.7,3.6,3.5').split(',') as ReferenceVersion[]

/** The log is short, so that every member that was away needs a snapshot. */
const flagsOf = (version: ReferenceVersion): string[] => [
  '--snapshot-count=10',
  version === '3.5' ? '--experimental-snapshot-catchup-entries=5' : '--snapshot-catchup-entries=5',
]

const write = async (cluster: Cluster, prefix: string): Promise<void> => {
  const member = cluster.running[0]!
  const { ID } = await insist<{ ID: string }>(member, 'Lease/LeaseGrant', { TTL: 5000 })
  for (let i = 0; i < WRITES; i++) {
    const value = Buffer.alloc(1 + (i % 7) * 3000, i)
    await insist(member, 'KV/Put', { key: Buffer.from(`${prefix}/${i % 40}`), value, lease: i % 5 === 0 ? ID : '0' })
    if (i % 9 === 8) await insist(member, 'KV/DeleteRange', { key: Buffer.from(`${prefix}/${i - 4}`) })
  }
}

for (const version of VERSIONS) {
  t.test(`snapshots to and from etcd ${version}`, { skip: missingReference(version) }, async (t) => {
    const workbench = new Workbench(t)
    const flags = flagsOf(version)
    const cluster = await workbench.startCluster({ kind: 'reference', version, size: 3, flags })
    const [first, , third] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
    const sameHashes = async (what: string): Promise<void> => {
      const hashes = await cluster.hashes()
      t.equal(new Set(hashes.map(({ hash }) => hash)).size, 1, what)
    }
    await write(cluster, 'a')

    await third.terminate()
    await write(cluster, 'b')
    await third.start({ kind: 'quorate' })
    await sameHashes('quorate has the state of etcd')
    t.ok(/applied snapshot/.test(third.log), 'from a snapshot')

    // After an election, the snapshot could be that of the other etcd.
    await underOneLeader(async (lead) => {
      await first.terminate()
      await write(cluster, 'c')
      // quorate keeps more of the log in memory than it was told to; a start reads only what follows the last snapshot.
      await third.kill()
      await third.start()
      await lead(cluster, third)
      await first.start()
      await cluster.hashes()
    })
    await sameHashes('etcd has the state of quorate')
    t.ok(/applied snapshot/.test(first.log), 'from a snapshot')
    await first.kill()
    await first.start()
    await write(cluster, 'd')
    await sameHashes('also after another start')

    await third.terminate()
    await third.start({ kind: 'reference' })
    await write(cluster, 'e')
    await sameHashes('etcd goes on in the place of quorate')
  })
}

const skip = missingReference('3.5') || missingReference('3.7')
t.test('etcd 3.7 joins a cluster whose log etcd 3.5 created', { skip }, async (t) => {
  const cluster = await new Workbench(t).startCluster({ kind: 'reference', version: '3.5', size: 1 })
  const [first] = cluster.members as [ClusterMember]
  await first.terminate()
  await first.start({ kind: 'quorate' })
  await first.client.call('KV/Put', { key: Buffer.from('a'), value: Buffer.from('1') })
  await first.client.call('Maintenance/Downgrade', { action: 'CANCEL' })
  const second = await cluster.add(first, [first])
  await second.start({ kind: 'reference', version: '3.7' })
  const hashes = await cluster.hashes()
  t.equal(new Set(hashes.map(({ hash }) => hash)).size, 1, 'equal hashes')
  t.ok(/applied snapshot/.test(second.log), 'from a snapshot')
})

/** Holds back the snapshot for a member of etcd 3.5 while the log grows. Returns the cluster when it has caught up. */
async function withSlowSnapshot(workbench: Workbench, lead: Lead): Promise<Cluster> {
  const flags = flagsOf('3.5')
  const cluster = await workbench.startCluster({ kind: 'reference', version: '3.5', size: 3, flags })
  const [first, , third] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
  await third.terminate()
  await first.terminate()
  await first.start({ kind: 'quorate' })
  await lead(cluster, first)
  await write(cluster, 'a')

  // A relay in front of the peer port holds snapshots back.
  const port = await freePort()
  let held: (() => void)[] | undefined = []
  const relay = createServer((from) => {
    from.on('error', () => undefined)
    from.once('data', (head) => {
      from.pause().unshift(head)
      const pass = (): void => {
        const to = connect(port, '127.0.0.1').on('error', () => from.destroy())
        from
          .on('close', () => to.destroy())
          .pipe(to)
          .pipe(from)
      }
      if (held !== undefined && head.includes('POST /raft/snapshot')) held.push(pass)
      else pass()
    })
  })
  await new Promise<void>((resolve) => relay.listen(third.address.peer, '127.0.0.1', resolve))
  workbench.own({ close: () => void relay.close() })
  third.launch({ extra: [`--listen-peer-urls=http://127.0.0.1:${port}`] })
  const patient = { timeoutMs: HANG_MS, detail: () => third.log.slice(-3000) }
  await waitFor('a snapshot', () => held!.length > 0, patient)
  // No client writes, so the next entry is the v2 request by which the member publishes itself again.
  const indexOf = async (): Promise<number> => Number((await waitFor('a status', () => first.status())).raftIndex)
  const before = await indexOf()
  await waitFor('a v2 request', async () => (await indexOf()) > before, patient)
  await write(cluster, 'b')
  for (const pass of held.splice(0)) pass()
  held = undefined
  await third.ready()
  await cluster.hashes()
  return cluster
}

t.test('etcd 3.5 needs one snapshot, however long it takes', { skip: missingReference('3.5') }, async (t) => {
  const workbench = new Workbench(t)
  // Each new leader sends a snapshot of its own.
  const cluster = await underOneLeader((lead) => withSlowSnapshot(workbench, lead))
  t.equal(new Set((await cluster.hashes()).map(({ hash }) => hash)).size, 1, 'equal hashes')
  t.equal(cluster.member('m3').log.match(/received and saved database snapshot/g)?.length, 1)
})
