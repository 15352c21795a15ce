// The simulator must find every planted bug within its budget of seeds; otherwise its success would prove nothing.
//
// Runs: release, computing
import t from 'tap'
import { PLANTED_BUGS } from './raft/bugs.ts'
import { PLAIN_RAFT } from './raft/options.ts'
import { simulate } from './raft/simulate.ts'

t.setTimeout(0)

const STEPS = 5000

for (const { name, finds, seeds, hooks } of PLANTED_BUGS) {
  t.test(`finds that ${name}`, async (t) => {
    const options = { ...PLAIN_RAFT, ...hooks.options }
    for (let seed = 1; seed <= seeds; seed++) {
      const { world, error } = simulate(seed, STEPS, { ...hooks, options })
      if (error === undefined) continue
      t.comment(`note: ${name}: seed ${seed}, step ${world.steps}: ${error.name}: ${error.message}`)
      t.equal(simulate(seed, STEPS, { options }).error, undefined, `seed ${seed} passes without the bug`)
      // A bug has several symptoms, and any change to Raft or the simulator may change which seed shows which.
      if (finds.test(error.message)) return
    }
    t.fail(`no ${String(finds)} in ${seeds} seeds`)
  })
}
