// Runs the examples of docs/operating/audit.md.
import t from 'tap'
import { Workbench } from '../support/workbench.ts'
import { example } from './examples.ts'
import { HEALTHY, Machine, missingMachines } from './machine.ts'

const start = example('docs/operating/audit.md', 'quorate --quorate-audit-output')
const search = example('docs/operating/audit.md', 'etcdctl put')
const printed = example('docs/operating/audit.md', '2026-')

const constant = (line: string): string => line.trim().replace(/^\S+|(?<=address=127.0.0.1:|agent=grpc-go)\S+/g, '')

t.test('finds who deleted a key', { skip: missingMachines('etcdctl') }, async (t) => {
  const machine = await Machine.start(new Workbench(t))
  await machine.begin(`cd /var/lib\n${start}`)
  const written = 'until grep -q DeleteRange audit.log; do sleep 0.1; done'
  const output = await machine.run(`cd /var/lib\n${HEALTHY}\n${search.replace('sleep 1', written)}`)
  t.equal(constant(output.trim().split('\n').at(-1)!), constant(printed))
})
