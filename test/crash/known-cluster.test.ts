// `member/cluster.json` on a simulated disk: what a member remembers after crashes, from the files of earlier releases,
// and from the other members.
//
// Runs: computing
import t from 'tap'
import { type ClusterId, type MemberId, NO_MEMBER, hexId } from '#src/base/index.ts'
import { seededRandom } from '#support/base.ts'
import { loadConfig } from '#src/server/config/index.ts'
import { HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'
import { computeClusterId, computeMemberId } from '#src/proto/index.ts'
import type { PeerHttpGet } from '#src/server/bootstrap/existing-cluster.ts'
import { type BootstrapAgreement, clusterIdOf } from '#src/server/bootstrap/formation/decide.ts'
import { readClusterRecord, readSeenCluster } from '#src/server/bootstrap/formation/cluster-record.ts'
import { KnownCluster, REMOVALS_MAX } from '#src/server/bootstrap/formation/known-cluster.ts'
import { type ClusterRecord, encodeBootstrap, encodeClusterRecord } from '#src/server/bootstrap/formation/codec.ts'
import { writeReplacementRecord } from '#src/server/bootstrap/replacement-record.ts'
import { recordingLogger } from '#support/server.ts'
import { writeTextAtomically } from '#src/storage/index.ts'
import { SimFileSystem } from '../support/sim-file-system.ts'

const DIR = '/data/member'
const urlOf = (id: bigint): string => `http://127.0.0.1:${id}`
const OWN = { memberId: 1n as MemberId, clusterId: 9n as ClusterId }

const newDisk = async (): Promise<SimFileSystem> => {
  const fs = new SimFileSystem({ random: seededRandom() })
  await fs.makeDirectory(DIR)
  for (const path of ['/', '/data', DIR]) await fs.syncDirectory(path)
  return fs
}

/** Response of members 2 and 3: a record of cluster 9, nothing (`old`), or none at all. */
type Peer = Partial<ClusterRecord> | 'old' | 'down'

const start = (fs: SimFileSystem, token: string, peers: Peer[] = []) => {
  const flags = ['--data-dir=/data', '--name=m1', '--initial-cluster-state=auto', `--initial-cluster-token=${token}`]
  const list = [`--initial-advertise-peer-urls=${urlOf(1n)}`, `--initial-cluster=m1=${urlOf(1n)},m2=${urlOf(2n)}`]
  const outcome = loadConfig([...flags, ...list], {}, () => new Uint8Array())
  if (outcome.kind !== 'run') throw new Error('the flags are valid')
  const httpGet: PeerHttpGet = async (url) => {
    const peer = peers[Number(new URL(url).port) - 2] ?? 'down'
    if (peer === 'down') throw new Error('connection refused')
    if (peer === 'old') return { status: 404, headers: {}, body: '' }
    const record = { clusterId: '9', flag: token, hasData: true, removals: new Map(), ...peer }
    return { status: 200, headers: {}, body: encodeClusterRecord(record) }
  }
  const clock = new HandClock()
  const { logger, lines } = recordingLogger()
  return { known: new KnownCluster(outcome.config, { fs, clock, logger }, httpGet), clock, lines }
}

const memberWith = (...removed: bigint[]) => ({
  id: OWN.memberId,
  state: {
    membership: {
      members: () =>
        [1n, 2n, 3n].map((id) => ({
          id: id as MemberId,
          peerUrls: [urlOf(id)],
          isLearner: false,
          name: '',
          clientUrls: [],
        })),
      removedIds: () => removed as MemberId[],
    },
  },
})
const OTHERS = [[urlOf(2n)], [urlOf(3n)]]

const seenBy = async (fs: SimFileSystem, token: string): Promise<string | undefined> => {
  const { known } = start(fs, token)
  await known.recall()
  return known.seenId
}

t.test('a crash at any write never loses the record of a known cluster', async (t) => {
  for (let crashAt = 1, isDone = false; !isDone; crashAt++) {
    const fs = await newDisk()
    const random = seededRandom().fork(crashAt)
    fs.crash({ random, crashAt })
    const { known } = start(fs, 'prod')
    const hasSeen = await known.remember('9', undefined).then(
      () => true,
      () => false,
    )
    if (hasSeen) {
      await known.adopt(OWN)
      await known.keep()
      known.noteRemoval(7n as MemberId, { isAutomatic: true, kept: 'all' })
      await known.close()
    } else t.equal(known.seenId, undefined, 'the member does not act on what is not durable')
    isDone = fs.operations < crashAt
    fs.crash({ random })
    if (isDone) t.same((await readClusterRecord(fs, DIR))?.removals, new Map([['7', true]]))
    if (hasSeen) t.equal(await seenBy(fs, 'prod'), '9', `crash at ${crashAt}`)
  }
})

t.test(
  'a new token makes a waiting member forget its cluster, unless it was changed while the member had data',
  async (t) => {
    const fs = await newDisk()
    const { known } = start(fs, 'prod')
    await known.adopt(OWN)
    await known.keep()
    const before = fs.operations
    matches(t, await readSeenCluster(fs, DIR, 'changed'), { clusterId: '9' })
    t.equal(fs.operations, before, 'reading changes nothing')
    t.same([await seenBy(fs, 'changed'), await seenBy(fs, 'changed')], ['9', '9'])
    t.equal(await seenBy(fs, 'anew'), undefined)
    fs.replace(`${DIR}/cluster.json`, Buffer.from('{"clu'))
    t.equal(await seenBy(fs, 'anew'), 'unknown', 'a corrupt file still counts')
  },
)

t.test('the cluster and its token are read from the files of an earlier release', async (t) => {
  const fs = await newDisk()
  const plan = { token: 'prod', initialMembers: [urlOf(1n)], expected: 1, from: '' }
  const beginning: BootstrapAgreement = { plan, initialMembers: [{ name: 'm1', slot: urlOf(1n), nonce: 'n' }] }
  await writeTextAtomically(fs, DIR, 'place.json', encodeBootstrap(beginning))
  t.equal(await seenBy(fs, 'prod'), undefined, 'a bootstrap that was not finished')
  const clusterId = BigInt(`0x${clusterIdOf(beginning)}`) as ClusterId
  const { known, lines } = start(fs, 'changed')
  await known.adopt({ ...OWN, clusterId })
  t.same(known.tokenReport, { flag: 'changed', proven: 'prod' })
  matches(t, lines, [{ level: 'warn', fields: { 'cluster-token': 'prod' } }])

  const ids = { clusterId, oldId: OWN.memberId, newId: NO_MEMBER }
  await writeReplacementRecord(fs, DIR, {
    ...ids,
    stage: 'done',
    reason: 'empty',
    beganMs: 0,
    peerUrls: [],
    isVoter: true,
    others: [],
  })
  const { known: removed } = start(fs, 'changed')
  await removed.recall()
  t.same([removed.seenId, removed.token], [hexId(clusterId), 'prod'], 'a member whose data was set aside')
})

t.test('ids derived from the flag confirm the token', async (t) => {
  const ids = [1n, 2n].map((id) => computeMemberId([urlOf(id)], 'prod'))
  for (const identity of [
    { ...OWN, memberId: ids[0]! },
    { ...OWN, clusterId: computeClusterId(ids) },
  ]) {
    for (const token of ['prod', 'other']) {
      const { known } = start(await newDisk(), token)
      await known.adopt(identity)
      t.equal(known.tokenReport.proven, token === 'prod' ? 'prod' : undefined)
    }
  }
})

t.test('a member learns token and removals from members of its own cluster only', async (t) => {
  const fs = await newDisk()
  const peers: Peer[] = [{ clusterId: 'f0', proven: 'foreign', removals: new Map([['7', false]]) }, 'down']
  const { known, clock } = start(fs, 'etcd-cluster', peers)
  await known.adopt(OWN)
  await known.track(memberWith(7n))
  await clock.settle()
  t.equal(known.tokenReport.proven, undefined)
  peers[1] = { proven: 'prod', removals: new Map([['7', true]]) }
  await clock.advance(60_000)
  await known.close()
  t.equal(clock.timers, 0)
  const { known: restarted } = start(fs, 'etcd-cluster')
  await restarted.adopt(OWN)
  t.equal(await restarted.whyNotToken('prod', OTHERS), undefined)
  t.match(await restarted.whyNotToken('etcd-cluster', OTHERS), /has the --initial-cluster-token "prod"/)
  t.same((await readClusterRecord(fs, DIR))?.removals, new Map([['7', true]]))
})

t.test('a leader without proof asks the others before it admits a member', async (t) => {
  const { known } = start(await newDisk(), 'etcd-cluster', [{ flag: 'prod' }, { flag: 'prod' }])
  await known.adopt(OWN)
  t.equal(await known.whyNotToken('prod', OTHERS), undefined)
  t.match(await known.whyNotToken('etcd-cluster', OTHERS), /"prod"/)
})

t.test('a removed member finds out who removed it', async (t) => {
  const by = (isAutomatic: boolean): Peer => ({ removals: new Map([['1', isAutomatic]]) })
  const cases: [Peer[], boolean, string][] = [
    [['down', by(false)], true, 'an operator'],
    [['old', by(true)], false, 'the cluster'],
    [['old', 'old'], true, 'earlier releases exit with 0'],
    [['old', 'down'], true, 'also with one down'],
    [[{}, 'down'], false, 'in doubt it rejoins'],
    [[{ clusterId: 'f0', removals: new Map([['1', false]]) }, 'down'], false, 'a foreign cluster has no say'],
  ]
  for (const [peers, expected, name] of cases) {
    const { known, clock } = start(await newDisk(), 'prod', peers)
    await known.adopt(OWN)
    const outcome = known.isRemovedByOperator(memberWith())
    await clock.advance(11_000)
    t.equal(await outcome, expected, name)
  }
})

t.test('only the newest removals are kept', async (t) => {
  const fs = await newDisk()
  const { known } = start(fs, 'prod')
  await known.adopt(OWN)
  for (let id = 1; id <= REMOVALS_MAX + 1; id++)
    known.noteRemoval(BigInt(id) as MemberId, { isAutomatic: true, kept: 'all' })
  await known.close()
  const { removals } = (await readClusterRecord(fs, DIR))!
  t.same([removals.size, removals.has('1')], [REMOVALS_MAX, false])
})
