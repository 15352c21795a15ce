// Runs the examples of docs/operating/diagnose.md.
import t from 'tap'
import { Workbench } from '../support/workbench.js'
import { example } from './examples.js'
import { Machine, missingMachines } from './machine.js'

t.setTimeout(5 * 60_000)

const limits = example('docs/operating/diagnose.md', 'events:')
const SETUP = `until quorate health >/dev/null 2>&1; do sleep 0.2; done
for name in a b; do quorate put /registry/events/$name "$(seq 100)" >/dev/null; done
for replicas in 1 2 3; do quorate put /registry/pods/web "$(printf 'name: web\\nreplicas: %s' $replicas)" >/dev/null; done`

t.test('finds what fills the store, who loads it, and what changed', { skip: missingMachines() }, async (t) => {
  const machine = await Machine.start(new Workbench(t))
  machine.write('/var/lib/limits.yaml', limits)
  await machine.begin('cd /var/lib\nquorate --quorate-limits-file limits.yaml')
  await machine.run(SETUP)
  t.equal(
    await machine.run(example('docs/operating/diagnose.md', 'quorate du')),
    example('docs/operating/diagnose.md', 'Revision '),
  )
  t.match(
    await machine.run(example('docs/operating/diagnose.md', 'quorate top')),
    /CLIENT[^]*400 MiB +500 MiB .* events: bytes/,
  )
  t.equal(
    (await machine.run(example('docs/operating/diagnose.md', 'quorate history'))).trim(),
    example('docs/operating/diagnose.md', 'revision ').trim(),
  )
  t.match(
    await machine.run(example('docs/operating/diagnose.md', 'quorate del')),
    /Would restore 1 key[^]*Restored 1 key/,
  )
})
