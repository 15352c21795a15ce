// The raft simulator with followers that cannot read some entries, as etcd 3.7 cannot read those of 3.5: all invariants
// hold, and every member catches up.
//
// Runs: computing
import t from 'tap'
import { index } from '#src/base/index.ts'
import { seededRandom } from '#support/base.ts'
import { RawNode } from '#src/core/raft/index.ts'
import type { WorldHooks } from './raft/world.ts'
import { simulate } from './raft/simulate.ts'

/** Few seeds leave a follower behind, so the runs continue until that has happened as often. */
const RUNS = 40
const RUNS_MAX = 2000
const STEPS = 1500
const UNREADABLE_EVERY = 7

t.test('followers that need a snapshot for every seventh entry catch up', async (t) => {
  const random = seededRandom()
  let instead = 0
  const makeNode: WorldHooks['makeNode'] = (config, state) => {
    const node: RawNode = new RawNode(
      {
        ...config,
        unreadableIndex: (id) => index(id % 2n === 0n ? node.applied - (node.applied % UNREADABLE_EVERY) : 0),
        snapshotSource: (floor) => {
          if (floor >= node.status().firstIndex) instead++
          return config.snapshotSource(floor)
        },
      },
      state,
    )
    return node
  }
  for (let run = 0; run < RUNS || (instead <= RUNS && run < RUNS_MAX); run++) {
    const seed = random.uint32()
    t.error(simulate(seed, STEPS, { makeNode }).error, `seed ${seed}`)
  }
  t.ok(instead > RUNS, `${instead} requests for a snapshot instead of entries`)
})
