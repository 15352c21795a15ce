import t from 'tap'
import type { MemberId } from '../../base/index.ts'
import type { MemberRecord } from '../../proto/index.ts'
import { AbsentMemberTracker } from './absences.ts'
import { OneLeader, record } from '#support/member/cluster.ts'

const AFTER_MS = 60_000
const TASK = 'remove absent members'
const voters = (count: number): MemberRecord[] => Array.from({ length: count }, (_, i) => record(BigInt(i + 1)))

const setup = (members: readonly MemberRecord[], silent: readonly bigint[], removeAfterMs = AFTER_MS) => {
  const leader = new OneLeader(members, silent)
  const { parts } = leader
  const absences = new AbsentMemberTracker({ ...parts, removeAfterMs })
  const pass = async (seconds: number): Promise<void> => {
    for (let i = 0; i < seconds; i++) {
      await leader.clock.advance(1000)
      absences.tick(leader.clock.monotonicMs())
      await new Promise(setImmediate)
    }
  }
  return { leader, parts, absences, pass, ids: () => leader.membership.members().map(({ id }) => Number(id)) }
}

t.test('removes a voter after its time, if three healthy ones remain', async (t) => {
  const { leader, pass, ids } = setup(voters(4), [4n])
  await pass(60)
  t.same(ids(), [1, 2, 3, 4])
  await pass(1)
  t.same(ids(), [1, 2, 3])
  t.same(leader.steps, ['removed a member that was away for too long'])
  t.equal(leader.waits.size, 0)
})

t.test('removes two voters, one after the other', async (t) => {
  const { pass, ids } = setup(voters(5), [4n, 5n])
  await pass(61)
  t.same(ids(), [1, 2, 3, 5])
  await pass(1)
  t.same(ids(), [1, 2, 3])
})

t.test('waits while too few voters would remain, or another one is away', async (t) => {
  const three = setup(voters(3), [3n])
  await three.pass(100)
  t.same(three.ids(), [1, 2, 3])
  t.match(three.leader.waits.get(TASK), /without m3 .*, fewer than 3 voters remain/)
  const five = setup(voters(5), [5n])
  await five.pass(50)
  five.leader.silent.add(4n)
  await five.pass(20)
  t.same(five.ids(), [1, 2, 3, 4, 5])
  t.match(five.leader.waits.get(TASK), /^m4 .* must be connected for 5 s first/)
  five.leader.silent.delete(4n)
  await five.pass(1)
  t.same(five.ids(), [1, 2, 3, 4])
})

t.test('removes a learner in every case', async (t) => {
  const { pass, ids } = setup([record(1n), record(2n, true)], [2n])
  await pass(61)
  t.same(ids(), [1])
})

t.test('counts only what this process has seen, without breaks', async (t) => {
  const { leader, absences, pass, ids } = setup(voters(4), [4n])
  await pass(50)
  t.equal(absences.lengthMs(4n as MemberId), 49_000)
  await leader.clock.advance(3_600_000)
  await pass(50)
  t.same(ids(), [1, 2, 3, 4], 'the process was suspended for an hour')
  leader.silent.delete(4n)
  await pass(1)
  leader.silent.add(4n)
  await pass(30)
  t.same(ids(), [1, 2, 3, 4], 'it was there for a moment')
})

t.test('the time for which this member was cut off counts against nobody', async (t) => {
  const { leader, parts, pass, ids } = setup(voters(4), [2n, 3n, 4n])
  parts.placement.isIsolated = true
  await pass(100)
  parts.placement.isIsolated = false
  for (const id of [2n, 3n]) leader.silent.delete(id)
  await pass(59)
  t.same(ids(), [1, 2, 3, 4])
  await pass(1)
  t.same(ids(), [1, 2, 3])
})

t.test('nobody is removed without the flag, or by a follower', async (t) => {
  const off = setup(voters(4), [4n], 0)
  const follower = setup(voters(4), [4n])
  follower.leader.state.leads = false
  for (const { pass, ids } of [off, follower]) {
    await pass(100)
    t.same(ids(), [1, 2, 3, 4])
  }
})
