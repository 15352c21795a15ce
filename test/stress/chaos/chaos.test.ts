// The short version of `npm run chaos`: three members under load. The leader is killed, paused, cut off and terminated;
// all are killed at once; only one of them comes back. Then the same with one etcd member, with read replicas, and with a
// pair and a witness. Everything that clients saw must be correct; durations are reported, not checked.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { runSeed } from '#support/base.ts'
import { missingReference } from '../../support/reference-etcd.ts'
import { missing } from '../../support/repository.ts'
import { subjectKind } from '../../support/server.ts'
import type { Subject } from './cluster/cluster.ts'
import { inTurn } from './faults/index.ts'
import { SMALL_LOG_FLAGS, loseMajority } from './faults/membership.ts'
import { killAll, killLeader, killMember, pauseLeader, rollingRestart, terminateLeader } from './faults/processes.ts'
import { flakyLinks, partitionLeader, partitionLeaderLong, partitionReplicas } from './faults/links.ts'
import * as witness from './faults/witness.ts'
import { lineOf, HEADER } from './main.ts'
import { runFault } from './run.ts'

const SEED = runSeed()
const subject: Subject = subjectKind === 'reference' ? 'etcd' : 'quorate'
/** etcd drops acknowledged writes when a majority is lost. */
const LAST = subject === 'etcd' ? [] : [loseMajority]
const FAULTS = [killLeader, pauseLeader, partitionLeader, killAll, terminateLeader, ...LAST]

t.setTimeout(0)

t.test('three members stay linearizable under each fault', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-chaos-test-'))
  const report = await runFault({
    subject,
    fault: { ...inTurn('short', FAULTS), flags: loseMajority.flags! },
    rounds: FAULTS.length,
    members: 3,
    seed: SEED,
    directory,
    ignoreTimes: true,
    say: (line) => t.comment(line),
  })
  t.comment(`note: ${HEADER}`)
  t.comment(`note: ${lineOf(report)}`)
  t.same(report.violations, [], `logs and histories of a failure are in ${directory}`)
  t.equal(report.rounds, FAULTS.length)
  t.ok(report.acknowledgedWrites > 100, 'the load was real')
})

/** The log is short, so that members that come back get snapshots of the other program. */
const BESIDE_ETCD = [killLeader, partitionLeader, killAll]
const skip = subject === 'etcd' ? 'there is no quorate' : missingReference('3.7')

t.test('two quorate members and one of etcd 3.7 stay linearizable under faults', { skip }, async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'quorate-chaos-test-'))
  const report = await runFault({
    subject,
    etcd: ['3.7'],
    fault: { ...inTurn('beside etcd', BESIDE_ETCD), flags: SMALL_LOG_FLAGS },
    rounds: BESIDE_ETCD.length,
    members: 3,
    seed: SEED,
    directory,
    ignoreTimes: true,
    say: (line) => t.comment(line),
  })
  t.comment(`note: ${lineOf(report)}`)
  t.same(report.violations, [], `logs and histories of a failure are in ${directory}`)
  t.equal(report.rounds, BESIDE_ETCD.length)
  t.ok(report.acknowledgedWrites > 50, 'the load was real')
})

const WITH_REPLICAS = [partitionReplicas, killAll]

t.test(
  'three voters and two read replicas stay linearizable under faults',
  { skip: subject === 'etcd' && skip },
  async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'quorate-chaos-test-'))
    const fault = { ...inTurn('replicas', WITH_REPLICAS), flags: [...SMALL_LOG_FLAGS, '--strict-reconfig-check=false'] }
    const rounds = WITH_REPLICAS.length
    const report = await runFault({
      subject,
      fault,
      rounds,
      members: 3,
      replicas: 2,
      seed: SEED,
      directory,
      ignoreTimes: true,
    })
    t.comment(`note: ${lineOf(report)}`)
    t.same(report.violations, [], `logs and histories of a failure are in ${directory}`)
    t.ok(report.acknowledgedWrites > 20 && report.replicaReads > 5, `${report.replicaReads} reads at replicas`)
  },
)

const OF_A_PAIR = [
  ...[killMember, pauseLeader, partitionLeader, witness.cutHost, witness.cutBucket, witness.killWithoutBucket],
  ...[witness.killHolder, witness.failInTurn, witness.lateClaim, flakyLinks, killAll, rollingRestart],
]

t.test(
  'a pair with a witness on MinIO stays linearizable under each fault',
  { skip: subject === 'etcd' ? skip : missing('minio') },
  async (t) => {
    const directory = mkdtempSync(join(tmpdir(), 'quorate-chaos-test-'))
    const report = await runFault({
      subject,
      fault: inTurn('pair', OF_A_PAIR),
      rounds: OF_A_PAIR.length,
      members: 2,
      witness: 'minio',
      seed: SEED,
      directory,
      ignoreTimes: true,
      say: (line) => t.comment(line),
    })
    t.comment(`note: ${lineOf(report)}`)
    t.same(report.violations, [], `logs and histories of a failure are in ${directory}`)
    t.equal(report.rounds, OF_A_PAIR.length)
    t.ok(report.acknowledgedWrites > 100 && report.claims > 1, `the load was real, with ${report.claims} claims`)
  },
)

/**
 * Each planted bug has a fault that reveals it: a deposed leader without new entries, a watcher whose member is down
 * for a while.
 */
const PLANTED = [
  { plant: 'stale-reads', fault: partitionLeaderLong, rule: 'stale read' },
  { plant: 'missed-events', fault: killLeader, rule: 'watch reliable' },
] as const
/** Number of seeds within which each planted bug must be found. */
const PLANTED_SEEDS = 3

for (const { plant, fault, rule } of PLANTED)
  t.test(`finds planted ${plant}`, async (t) => {
    // Whether a client meets the bug depends on timing, which no seed repeats.
    let isFound = false
    for (let seed = 1; seed <= PLANTED_SEEDS && !isFound; seed++) {
      const directory = mkdtempSync(join(tmpdir(), 'quorate-chaos-test-'))
      const report = await runFault({
        subject,
        fault,
        rounds: 1,
        members: 3,
        seed,
        directory,
        plant,
        ignoreTimes: true,
      })
      rmSync(directory, { recursive: true, force: true })
      t.equal(report.lostWrites, 0)
      isFound = report.violations.some((found) => found.rule === rule)
    }
    t.ok(isFound, `a violation of "${rule}"`)
  })
