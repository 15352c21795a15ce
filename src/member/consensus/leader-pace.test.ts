import t from 'tap'
import { index } from '../../base/index.ts'
import { messageOf, raftpb } from '../../proto/index.ts'
import { LeaderPace, type LeaderPaceOptions } from './leader-pace.ts'

t.test('held proposals and unapplied entries share one limit', async (t) => {
  const node = { role: 'leader', uncommittedBytes: 65_000, stable: index(1), committed: index(1), applied: index(1) }
  let isFull = true
  const pace = new LeaderPace({
    node: node as LeaderPaceOptions['node'],
    heartbeatMs: 100,
    electionTicks: 10,
    uncommittedBytesMax: 100_000,
    isStoreFull: () => isFull,
  })
  const entries = [messageOf(raftpb.Entry, { data: new Uint8Array(10_000) })]
  const proposals = Array.from({ length: 20 }, (_, i) => messageOf(raftpb.Message, { entries, index: index(i) }))
  t.ok(proposals.every((proposal) => pace.holds(proposal)))
  t.same([pace.heldBytes, pace.release()], [4 * 10_200, []])
  isFull = false
  t.same([pace.release(), pace.heldBytes], [proposals.slice(0, 4), 0])
  t.notOk(pace.holds(proposals[0]!))
})

/** Duration of a write that outlasts every limit. */
const STALLED = 1000

/**
 * Creates a leader with 3 MB of unwritten entries and ticks of 100 ms. The returned function appends an entry, which
 * the followers commit after `commitTicks`, and the leader's disk stores after `writeTicks`. It returns the tick at
 * which the leader blames its disk, or undefined if the write finishes first.
 */
function fullLeader() {
  const node = { role: 'leader', lastIndex: 1, stable: 1, committed: 1 }
  const options = { heartbeatMs: 100, electionTicks: 10, uncommittedBytesMax: 0, isStoreFull: () => false }
  const pace = Object.assign(new LeaderPace({ node: node as never, ...options }), { writingBytes: 3e6 })
  return ({ writeTicks, commitTicks = 0 }: { writeTicks: number; commitTicks?: number }): number | undefined => {
    node.lastIndex++
    for (let tick = 0; tick <= writeTicks; tick++) {
      if (pace.tick() !== undefined) return tick
      if (tick === commitTicks) node.committed++
    }
    node.stable++
    return undefined
  }
}

for (const { rule, commitTicks, ticksAfterCommit } of [
  { rule: '1 s after an immediate commit', commitTicks: 0, ticksAfterCommit: 10 },
  { rule: 'after four times the duration of a slow commit', commitTicks: 5, ticksAfterCommit: 20 },
  { rule: 'within 5 s of a commit, however slow that was', commitTicks: 100, ticksAfterCommit: 48 },
]) {
  t.test(`a leader blames its stalled disk ${rule}`, async (t) => {
    const write = fullLeader()
    const faultTick = write({ writeTicks: STALLED, commitTicks })
    t.equal(faultTick, commitTicks + ticksAfterCommit)
  })
}

const quick = (count: number): number[] => Array<number>(count).fill(0)
for (const [name, writes, faultTick] of [
  ['quick writes', quick(50), 10],
  ['ever slower writes', [2, 12, 0, 0, 25, 25], 30],
  ['slow writes and 2 s of quick ones', [9, 25, 25, ...quick(20)], 10],
  ['a short delay and a few quick writes', [2, ...quick(5)], 10],
] as const) {
  t.test(`after ${name}, writers wait for a stalled log for ${faultTick} ticks`, async (t) => {
    const write = fullLeader()
    for (const writeTicks of writes) t.equal(write({ writeTicks }), undefined, `${writeTicks} ticks are no fault`)
    t.equal(write({ writeTicks: STALLED }), faultTick)
  })
}
