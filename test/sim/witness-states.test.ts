// Walks every state of two members and their record, within small bounds, with the real `nextStep`. No two members serve
// alone, and none serves without an acknowledged write. Without any one rule, the walk finds the shortest way to a failure.
//
// VERBOSE=1 prints those traces.
//
// Runs: computing
import { readFileSync } from 'node:fs'
import t from 'tap'
import { matches } from '#support/match.ts'
import * as decision from '#src/core/raft/witness-decision.ts'
import { FILES, NO_OLD_LOG, decisionWith } from './raft/witness-rules.ts'
import { LIVENESS, SAFETY } from './witness-states/rules.ts'
import { SCENES } from './witness-states/scenes.ts'
import { type Outcome, walk } from './witness-states/walk.ts'

t.setTimeout(0)

function violationOf({ violation, trace, states }: Outcome): string {
  if (process.env['VERBOSE'] === '1') t.comment(`${violation} after ${states} states\n${trace}`)
  return violation ?? 'no violation'
}

const UNSAFE = /serve alone|without an acknowledged write|a term that its disk lacks/

for (const [name, scene] of Object.entries(SCENES)) {
  const { states, violation, trace, unreached } = walk(scene, decision)
  if (violation === undefined) t.same(unreached, [], `${name}: ${states} states`)
  else t.fail(`${name}: ${violation}`, { trace })
}

for (const name of ['a deletion in MinIO', 'a renewal that MinIO gets after a deletion'] as const) {
  const scene = { ...SCENES[name], store: { isLenient: true, needsMarks: false } }
  matches(t, violationOf(walk(scene, decision, true)), UNSAFE, `without marks, ${name} is unsafe`)
}

const named = readFileSync(new URL(FILES[0]!), 'utf8').matchAll(/Rule `([\w-]+)`/g)
t.same(
  [...new Set(named.map(([, name]) => name))].sort(),
  Object.keys({ ...SAFETY, ...LIVENESS }).sort(),
  'every rule of the decision is taken out',
)

for (const [name, [scene, edits]] of Object.entries(SAFETY))
  matches(t, violationOf(walk(SCENES[scene], await decisionWith(edits), true)), UNSAFE, `safety needs ${name}`)

const withoutOldLog = walk(SCENES['both suspect each other'], await decisionWith([NO_OLD_LOG]))
t.equal(withoutOldLog.violation, undefined, 'without old copies of disks, safety does not need the check for them')

for (const [name, [scene, edits]] of Object.entries(LIVENESS)) {
  const rules = await decisionWith(edits)
  t.match(violationOf(walk(SCENES[scene], rules)), /^needless refusal/, `liveness needs ${name}`)
  t.equal(walk(SCENES[scene], rules, true).violation, undefined, 'safety does not')
}
