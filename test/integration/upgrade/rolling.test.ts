// The rolling upgrade from the last release: members are replaced one by one while clients continue, and each build
// sends the other snapshots when the log is not enough.
//
// Runs: long
import t, { type Test } from 'tap'
import { seededRandom } from '#support/base.js'
import { type Cluster, type ClusterMember, STEADY_LEADER } from '../../support/cluster.js'
import type { LeaseGrantResponse, LeaseKeepAliveResponse, LeaseTimeToLiveResponse } from '../../support/messages.js'
import { freePort } from '../../support/ports.js'
import { waitFor } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'
import { buildRelease, cannotBuild } from './build-release.js'
import { LAST_RELEASE } from './releases.js'
import { Traffic } from './traffic.js'

/** Makes snapshots necessary soon. */
const SHORT_LOG = ['--snapshot-count=100', '--experimental-snapshot-catchup-entries=20']
/** More than the log keeps for a member that is away. */
const MISSED_WRITES = 250
const WRITES_PER_STAGE = 50
const LANES = 10
const TTL_SECONDS = 600
/** Value of `mainPath`. */
const TODAY = undefined

const sameHashes = async (t: Test, cluster: Cluster): Promise<void> => {
  const hashes = await cluster.hashes()
  t.equal(hashes.length, cluster.members.length, 'every member responds')
  t.equal(new Set(hashes.map(({ hash }) => hash)).size, 1, 'equal hashes on all members')
}

const write = async ({ client }: ClusterMember, count: number): Promise<void> => {
  const value = seededRandom().bytes(1024)
  const lane = async (first: number): Promise<void> => {
    for (let i = first; i < count; i += LANES)
      await client.call('KV/Put', { key: Buffer.from(`key/${i % 100}`), value })
  }
  await Promise.all(Array.from({ length: LANES }, (_, i) => lane(i)))
}

const replaceOneByOne = async (t: Test, released: string): Promise<void> => {
  const workbench = new Workbench(t)
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 3, mainPaths: [released, released, released] })
  const traffic = workbench.own(new Traffic(cluster))
  const tracing = [
    ...['--enable-distributed-tracing', '--distributed-tracing-sampling-rate=1000000'],
    `--distributed-tracing-address=127.0.0.1:${await freePort()}`,
  ]
  await traffic.progress(cluster.members, WRITES_PER_STAGE)
  for (const member of cluster.members) {
    // The leader is replaced too: each member leads before it is replaced.
    await cluster.lead(member)
    await member.terminate()
    await traffic.progress(cluster.running, WRITES_PER_STAGE)
    // Announcements of traces between new members must not disturb the released ones.
    await member.start({ mainPath: TODAY, extra: tracing })
    await traffic.progress(cluster.members, WRITES_PER_STAGE)
  }
  t.same(await traffic.finish(), [], `${traffic.writes} acknowledged writes are on all members and at all watchers`)
  await sameHashes(t, cluster)
}

/** Calls that a follower forwards to the leader over the peer protocol. */
const callsThroughFollower = async (t: Test, { client }: ClusterMember): Promise<void> => {
  const { ID } = await client.call<LeaseGrantResponse>('Lease/LeaseGrant', { TTL: TTL_SECONDS })
  await client.call('KV/Put', { key: Buffer.from('leased'), value: Buffer.from('v'), lease: ID })
  const keepAlive = client.stream<LeaseKeepAliveResponse>('Lease/LeaseKeepAlive')
  keepAlive.send({ ID })
  t.equal((await keepAlive.next())?.TTL, String(TTL_SECONDS), 'a follower renews a lease')
  keepAlive.halfClose()
  const { keys } = await client.call<LeaseTimeToLiveResponse>('Lease/LeaseTimeToLive', { ID, keys: true })
  t.same(keys.map(String), ['leased'], 'a follower returns the keys of a lease')
}

/** `leading` and `lagging` are the `mainPath` of two builds. */
const catchUp = async (t: Test, leading: string | undefined, lagging: string | undefined): Promise<void> => {
  const workbench = new Workbench(t)
  const mainPaths = [leading, leading, lagging]
  const flags = [...STEADY_LEADER, ...SHORT_LOG]
  const cluster = await workbench.startCluster({ kind: 'quorate', size: 3, mainPaths, flags })
  const [leader, away] = [cluster.member('m1'), cluster.member('m3')]
  await cluster.lead(leader)
  await callsThroughFollower(t, away)
  await away.kill()
  await write(leader, MISSED_WRITES)
  await away.start()
  await waitFor('the snapshot', () => away.log.includes('applied snapshot'))
  await write(away, WRITES_PER_STAGE)
  await sameHashes(t, cluster)

  const old = [...cluster.members]
  const learner = await cluster.add(away, old, true)
  await learner.start({ mainPath: lagging })
  t.ok(learner.log.includes('applied snapshot'), 'a new member starts with a snapshot')
  const ID = await learner.id()
  await waitFor('the promotion', async () => (await away.client.attempt('Cluster/MemberPromote', { ID })).ok)
  // The promotion is acknowledged before the new member has applied it.
  await waitFor('the new voter', async () => (await learner.status())?.isLearner === false)
  await write(learner, WRITES_PER_STAGE)
  await sameHashes(t, cluster)

  // The current build must open a store that the release created from a snapshot.
  for (const member of [away, learner]) {
    await member.terminate()
    await member.start({ mainPath: TODAY })
  }
  await write(away, WRITES_PER_STAGE)
  await sameHashes(t, cluster)
}

t.test(`clusters of ${LAST_RELEASE} and the current build`, { skip: cannotBuild(LAST_RELEASE) }, async (t) => {
  const released = buildRelease(LAST_RELEASE, new Workbench(t).directory())
  // A new member is refused for five seconds after a start, so these mostly wait.
  t.jobs = 2
  t.test('replaces three members one by one', (t) => replaceOneByOne(t, released))
  t.test('released members get a snapshot from a current leader', (t) => catchUp(t, TODAY, released))
  t.test('current members get a snapshot from a released leader', (t) => catchUp(t, released, TODAY))
})
