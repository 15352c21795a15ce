// A member that keeps etcd's database is killed under load, and real etcd starts on its directory. Snapshots and
// refreshes are so frequent that kills hit all their steps. KILLS=50 runs that many rounds of each kind.
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { seededRandom } from '#support/base.ts'
import type { ClusterMember } from '../../support/cluster.ts'
import { Ledger } from '../../support/ledger.ts'
import { type ReferenceVersion, missingReference } from '../../support/reference-etcd.ts'
import { HANG_MS, waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'

const KILLS = Number(process.env.KILLS ?? 3)

const VERSIONS: readonly ReferenceVersion[] = ['3.5', '3.6', '3.7']
const LOAD = { lanes: 4, valueBytes: 1000, timeoutMs: 20_000 }
const PATIENCE = { timeoutMs: HANG_MS, intervalMs: 1 }
const random = seededRandom()

const QUORATE = { kind: 'quorate', extra: ['--quorate-etcd-database=100ms'] } as const
const ETCD = { kind: 'reference', extra: [] } as const

/** Runs `action` while writes continue through `member`, after the first `count` of them. */
const underLoad = async (
  ledger: Ledger,
  member: ClusterMember,
  count: number,
  action?: () => Promise<unknown>,
): Promise<void> => {
  const client = member.dial()
  const writer = ledger.startWriting([{ client }])
  try {
    await ledger.progress(count)
    await action?.()
  } finally {
    await writer.close()
    client.close()
  }
}

/** Returns the kinds of files that show where a kill fell. */
const traces = ({ dataDir }: ClusterMember): string =>
  [...new Set(readdirSync(join(dataDir, 'member/snap')).map((name) => name.replace(/[0-9a-f]{16}-?/g, '')))].join(' ')

t.test('etcd has every write of a killed single member', { skip: missingReference('3.7') }, async (t) => {
  const flags = ['--snapshot-count=20']
  const cluster = await new Workbench(t).makeCluster({ kind: 'quorate', version: '3.7', size: 1, flags })
  const member = cluster.members[0]!
  const ledger = new Ledger(LOAD)
  for (let round = 1; round <= KILLS; round++) {
    await member.start(QUORATE)
    await underLoad(ledger, member, 50 + random.below(400), () => member.kill())
    const left = traces(member)
    await member.start(ETCD)
    t.same(await ledger.lostOn(member), [], `kill ${round}, which left ${left}`)
    await underLoad(ledger, member, 10)
    await member.kill()
  }
})

/** Steps of a follower that needs a snapshot, at which it is killed. */
const STEPS: readonly ((member: ClusterMember) => boolean)[] = [
  (member) => traces(member).includes('snap.db') || member.log.includes('applying snapshot'),
  ({ log }) => log.includes('applying snapshot'),
  ({ log }) => log.includes('applied snapshot'),
  ({ log }) => log.includes('receiving database snapshot'),
]

for (const [i, version] of VERSIONS.entries()) {
  const skip = missingReference(version)
  t.test(`etcd ${version} replaces a follower that was killed with a snapshot`, { skip }, async (t) => {
    const catchUp = `--${version === '3.5' ? 'experimental-' : ''}snapshot-catchup-entries=5`
    const flags = ['--snapshot-count=20', catchUp]
    const cluster = await new Workbench(t).startCluster({ kind: 'reference', version, size: 3, flags })
    const [etcd, quorate, follower] = cluster.members as [ClusterMember, ClusterMember, ClusterMember]
    await quorate.terminate()
    await quorate.start(QUORATE)
    const ledger = new Ledger(LOAD)
    for (let round = i; round < KILLS; round += VERSIONS.length) {
      await follower.terminate()
      await underLoad(ledger, await cluster.leader(), 200)
      const leader = round % 2 === 0 ? quorate : etcd
      // Both programs keep their log in memory for 30 s after they have sent a snapshot.
      await leader.kill()
      await leader.start()
      await cluster.lead(leader)
      await underLoad(ledger, leader, 1, async () => {
        follower.launch(QUORATE)
        const isThere = STEPS[random.below(STEPS.length)]!
        await waitFor('snapshot', () => isThere(follower), { ...PATIENCE, detail: () => follower.log.slice(-3000) })
        await follower.kill()
      })
      const left = traces(follower)
      await follower.start(ETCD)
      t.same(
        await ledger.lostOn(follower),
        [],
        `kill ${round + 1} under ${leader === etcd ? 'etcd' : 'quorate'}: ${left}`,
      )
      t.equal(new Set((await cluster.hashes()).map(({ hash }) => hash)).size, 1, 'one hash')
    }
  })
}
