// A member that keeps etcd's database is killed under load, and real etcd starts on its directory. Snapshots and
// refreshes are so frequent that kills hit all their steps. KILLS=50 runs that many rounds of each kind.
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { seededRandom } from '#src/base/testing.js'
import type { ClusterMember } from '../../support/cluster.js'
import type { RangeResponse } from '../../support/messages.js'
import { type ReferenceVersion, missingReference } from '../../support/reference-etcd.js'
import { delay, waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'

const KILLS = Number(process.env.KILLS ?? 3)
t.setTimeout(KILLS * 2 * 60_000)

const VERSIONS: readonly ReferenceVersion[] = ['3.5', '3.6', '3.7']
const WRITERS = 4
const PATIENCE = { timeoutMs: 60_000, intervalMs: 1 }
const random = seededRandom()

const QUORATE = { kind: 'quorate', extra: ['--quorate-etcd-database=100ms'] } as const
const ETCD = { kind: 'reference', extra: [] } as const

/** Writes new keys, and remembers the acknowledged ones. */
class Load {
  readonly #acknowledged: string[] = []
  #next = 0

  /** Resolves after `count` more writes; the writers go on until the returned function is called. */
  async start(member: ClusterMember, count: number): Promise<() => Promise<void>> {
    const client = member.dial()
    let isOver = false
    const write = async (): Promise<void> => {
      while (!isOver) {
        const key = `k/${this.#next++}`
        const put = { key: Buffer.from(key), value: Buffer.alloc(1000, key) }
        if ((await client.attempt('KV/Put', put, { timeoutMs: 20_000 })).ok) this.#acknowledged.push(key)
        else await delay(10)
      }
    }
    const wanted = this.#acknowledged.length + count
    const writers = Array.from({ length: WRITERS }, write)
    const stop = async (): Promise<void> => {
      isOver = true
      await Promise.all(writers)
      client.close()
    }
    await waitFor('writes', () => this.#acknowledged.length >= wanted, PATIENCE).catch(async (error: unknown) => {
      await stop()
      throw error
    })
    return stop
  }

  async lostOn(member: ClusterMember): Promise<string[]> {
    // An older connection would wait before it dials the new process.
    const client = member.dial()
    const range = { key: Buffer.from('k/'), range_end: Buffer.from('k0'), keys_only: true }
    const { kvs } = await client
      .call<RangeResponse>('KV/Range', range, { timeoutMs: 60_000 })
      .finally(() => client.close())
    const found = new Set(kvs.map(({ key }) => key.toString()))
    return this.#acknowledged.filter((key) => !found.has(key))
  }
}

/** Returns the kinds of files that show where a kill fell. */
const traces = ({ dataDir }: ClusterMember): string =>
  [...new Set(readdirSync(join(dataDir, 'member/snap')).map((name) => name.replace(/[0-9a-f]{16}-?/g, '')))].join(' ')

t.test('etcd has every write of a killed single member', { skip: missingReference('3.7') }, async (t) => {
  const flags = ['--snapshot-count=20']
  const cluster = await new Workbench(t).makeCluster({ kind: 'quorate', version: '3.7', size: 1, flags })
  const member = cluster.members[0]!
  const load = new Load()
  for (let round = 1; round <= KILLS; round++) {
    await member.start(QUORATE)
    const stop = await load.start(member, 50 + random.below(400))
    await member.kill()
    await stop()
    const left = traces(member)
    await member.start(ETCD)
    t.same(await load.lostOn(member), [], `kill ${round}, which left ${left}`)
    await (
      await load.start(member, 10)
    )()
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
    const load = new Load()
    for (let round = i; round < KILLS; round += VERSIONS.length) {
      await follower.terminate()
      await (
        await load.start(await cluster.leader(), 200)
      )()
      const leader = round % 2 === 0 ? quorate : etcd
      // Both programs keep their log in memory for 30 s after they have sent a snapshot.
      await leader.kill()
      await leader.start()
      await cluster.lead(leader)
      const stop = await load.start(leader, 1)
      try {
        follower.launch(QUORATE)
        const isThere = STEPS[random.below(STEPS.length)]!
        await waitFor('snapshot', () => isThere(follower), { ...PATIENCE, detail: () => follower.log.slice(-3000) })
        await follower.kill()
      } finally {
        await stop()
      }
      const left = traces(follower)
      await follower.start(ETCD)
      t.same(
        await load.lostOn(follower),
        [],
        `kill ${round + 1} under ${leader === etcd ? 'etcd' : 'quorate'}: ${left}`,
      )
      t.equal(new Set((await cluster.hashes()).map(({ hash }) => hash)).size, 1, 'one hash')
    }
  })
}
