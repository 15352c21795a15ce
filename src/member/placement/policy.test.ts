import t from 'tap'
import { matches } from '#support/match.ts'
import { memberId } from '../../base/index.ts'
import type { LinkGrade } from './link-gauge.ts'
import { type TransferPolicyInput, type Voter, decideLeaderTransfer, rankForLeaving, rankSuccessors } from './policy.ts'

const id = (n: number) => memberId(BigInt(n))
/** The leader is 1. Without `clean` the voter sends no probes. */
const voter = (n: number, link: LinkGrade, clean?: number[], view = {}, match = 10): Voter => ({
  id: id(n),
  link,
  match,
  keepsUp: true,
  rank: { priority: 0, electionMs: 1000 },
  isPreferred: false,
  view: clean && { cleanIds: clean.map(id), declines: false, hasPaused: false, lagMs: 0, isSlow: false, ...view },
})
const CALM = {
  committed: 10,
  earlierCommitted: 5,
  lagMsMax: 300,
  disk: undefined,
  wasSlow: false,
  isInCooldown: false,
  hasPaused: false,
  isSlow: false,
}
const targetOf = (voters: Voter[], more: Partial<TransferPolicyInput> = {}) =>
  Number(decideLeaderTransfer({ ...CALM, voters, ...more })?.target ?? 0)
const cut = (view = {}, match = 10) => [voter(2, 'down'), voter(3, 'clean', [1, 2], view, match)]

t.test('links', async (t) => {
  t.same(decideLeaderTransfer({ ...CALM, voters: cut() }), { target: id(3), cause: 'links', mayResign: true })
  t.equal(targetOf([voter(2, 'lossy', [3], {}, 9), voter(3, 'lossy', [2])]), 3, 'a lossy leader; the longer log')
  t.equal(targetOf(cut({ hasPaused: true })), 3, 'a busy member still cures a cut link')
  const stays: Record<string, Voter[]> = {
    'a member is down': [voter(2, 'down'), voter(3, 'clean', [1])],
    'a follower is lossy': [voter(2, 'lossy', []), voter(3, 'clean', [1])],
    'the link is only doubtful': [voter(2, 'unsure', [3]), voter(3, 'clean', [1, 2])],
    'the followers stall together': [
      voter(2, 'lossy', [1, 3], { hasPaused: true }),
      voter(3, 'lossy', [1, 2], { hasPaused: true }),
    ],
    'the view is from before the successor froze': [voter(2, 'down', [1, 3]), voter(3, 'clean', [1])],
    'a follower has just started': [voter(2, 'lossy', [1, 3]), voter(3, 'clean', [1])],
    'the only link is bad to the leader alone': [voter(2, 'lossy', [1])],
    'the successor declines': cut({ declines: true }),
    'its disk is slow': cut({ lagMs: 400 }),
    'it catches up': cut({}, 4),
    'it has no quorum': [voter(2, 'down'), voter(3, 'down'), voter(4, 'lossy', []), voter(5, 'lossy', [4])],
  }
  for (const [name, voters] of Object.entries(stays)) t.equal(targetOf(voters), 0, name)
  const lossy = [voter(2, 'lossy', [3]), voter(3, 'lossy', [2])]
  t.equal(targetOf(lossy, { hasPaused: true }), 0, 'the leader stalls')
  t.equal(targetOf(cut(), { hasPaused: true }), 3, 'a cut link counts against a leader that stalls')
  t.equal(targetOf(cut(), { isInCooldown: true }), 0, 'the cluster rests')
  const needsLeader = [voter(2, 'down'), voter(3, 'down'), voter(4, 'lossy', []), voter(5, 'clean', [1, 2])]
  matches(t, decideLeaderTransfer({ ...CALM, voters: needsLeader }), { target: id(5), mayResign: false })
})

t.test('disks', async (t) => {
  const slow = { disk: 'the log is far slower than that of the followers' } as const
  const hung = { disk: 'a write of the log hangs' } as const
  const silent = [voter(2, 'unsure', undefined, {}, 9), voter(3, 'unsure')]
  t.equal(targetOf(silent, slow), 3, 'without probes: a voter that is up to date')
  t.same([targetOf(silent, { ...slow, wasSlow: true }), targetOf(silent, { ...slow, isInCooldown: true })], [0, 0])
  t.equal(targetOf(silent, { disk: 'a write of the store hangs', wasSlow: true }), 0)
  t.equal(targetOf(silent, { ...hung, wasSlow: true, isInCooldown: true }), 3)
  const worse = [voter(2, 'clean', [1]), voter(3, 'clean', [1])]
  t.same([targetOf(worse, slow), targetOf(worse, hung)], [0, 2], 'only a hung disk is worse than a cut link')
  const oneSlow = [voter(2, 'clean', [1, 3], { declines: true }), voter(3, 'clean', [1, 2])]
  t.same([targetOf(oneSlow, slow), targetOf(oneSlow, hung)], [3, 3])
})

t.test('a voter that keeps up comes before better links, ranks and logs', async (t) => {
  const best = { ...voter(2, 'clean', [1, 3], {}, 11), rank: { priority: 1, electionMs: 1000 } }
  const worst = voter(3, 'unsure', [], { isSlow: true })
  const order = (...voters: Voter[]) => rankSuccessors({ voters }).map((each) => Number(each.id))
  t.same(order(worst, best), [2, 3])
  t.same(order({ ...best, keepsUp: false }, worst), [3, 2])
  t.equal(targetOf([{ ...best, keepsUp: false }, worst], { disk: 'a write of the log hangs' }), 3)
})

t.test('a leader that leaves prefers a voter that keeps up, then ranks, then links', async (t) => {
  const restarted = { ...voter(2, 'unsure', []), rank: { priority: 1, electionMs: 1000 } }
  const others = [voter(3, 'unsure', []), voter(4, 'clean', [1, 3])]
  const order = (...voters: Voter[]) => rankForLeaving(voters).map((each) => Number(each.id))
  t.same(order(...others, restarted), [2, 4, 3])
  t.same(order({ ...restarted, keepsUp: false }, ...others), [4, 3, 2])
})

t.test('priorities', async (t) => {
  const preferred = (each: Voter, priority = 1): Voter => ({
    ...each,
    isPreferred: true,
    rank: { ...each.rank, priority },
  })
  const other = voter(2, 'clean', [1, 3])
  const best = (view = {}, match = 10) => [other, preferred(voter(3, 'clean', [1, 2], view, match))]
  t.same(decideLeaderTransfer({ ...CALM, voters: best() }), { target: id(3), cause: 'priority', mayResign: false })
  t.equal(targetOf([preferred(other, 2), best()[1]!]), 2, 'the highest')
  t.equal(targetOf([voter(2, 'down'), preferred(voter(3, 'clean', [1]))]), 3, 'another member is down')
  t.equal(targetOf(best({ isSlow: true }), { isSlow: true }), 3, 'all disks are slow')
  t.equal(targetOf(best(), { isInCooldown: true }), 0, 'after a transfer for another cause')
  const stays: Record<string, Voter[]> = {
    'it has a bad link': [other, preferred(voter(3, 'clean', [1]))],
    'its disk is slow': best({ isSlow: true }),
    'it is stopping': best({ declines: true }),
    'it is catching up': best({}, 4),
  }
  for (const [name, voters] of Object.entries(stays)) t.equal(targetOf(voters), 0, name)
})
