// The brief form of `scenario.ts`, with the packed package.
import t from 'tap'
import { Workbench } from '../../support/workbench.ts'
import { thisNode } from './fleet.ts'
import { installed } from './installed.ts'
import { BRIEF, runScenario } from './scenario.ts'

t.test('a service is its own cluster', { skip: process.platform !== 'linux' && 'reads /proc' }, async (t) => {
  const workbench = new Workbench(t)
  await runScenario(t, workbench, thisNode(workbench, installed(workbench)), BRIEF)
})
