// Each rule of the witness is needed: without it, the simulator finds a violation of safety.
//
// Runs: computing
import { readFileSync } from 'node:fs'
import t from 'tap'
import { Violation } from './raft/oracle.ts'
import { FILES, RULES, without } from './raft/witness-rules.ts'
import { LIVENESS, SAFETY } from './witness-states/rules.ts'
import { World, type WorldHooks } from './raft/world.ts'

const STEPS = 3000
/** A change of Raft shifts all runs. The search then goes on for this many seeds, and notes the new one. */
const SEEDS_MAX = 8000

t.setTimeout(0)

/** Runs only the faults, since a lack of progress afterwards would say nothing about safety. */
function violationOf(seed: number, hooks: WorldHooks): unknown {
  try {
    new World(seed, hooks).run(STEPS)
    return undefined
  } catch (error) {
    return error
  }
}

t.test('every rule that the code names is taken out, here or in witness-states.test.ts', async (t) => {
  const code = FILES.map((url) => readFileSync(new URL(url), 'utf8')).join('')
  const named = new Set([...code.matchAll(/Rule `([\w-]+)`/g)].map(([, name]) => name))
  t.same(
    [...named].sort(),
    [...new Set(Object.keys({ ...RULES, ...SAFETY, ...LIVENESS }).map((name) => name.split(',')[0]))].sort(),
  )
})

for (const [name, rule] of Object.entries(RULES)) {
  t.test(`without ${name}`, async (t) => {
    const options = { hasWitness: true, ...rule.options }
    const hooks = { ...(await without(rule)), options }
    for (let { seed } = rule; seed < rule.seed + SEEDS_MAX; seed++) {
      const error = violationOf(seed, hooks)
      if (!(error instanceof Violation)) continue
      if (seed !== rule.seed) t.comment(`note: without ${name}, the first seed is now ${seed}: ${error.message}`)
      t.equal(violationOf(seed, { options }), undefined, `seed ${seed} passes with the rule`)
      return
    }
    t.fail('no seed fails')
  })
}
