// The whole form of `scenario.ts`, with the packed package: default timeouts, and programs that keep the cores busy.
//
// Runs: nightly, alone
import t from 'tap'
import { Workbench } from '../../support/workbench.js'
import { thisNode } from './fleet.js'
import { installed } from './installed.js'
import { WHOLE, runScenario } from './scenario.js'

t.test('a service is its own cluster', { skip: process.platform !== 'linux' && 'reads /proc' }, async (t) => {
  const workbench = new Workbench(t)
  await runScenario(t, workbench, thisNode(workbench, installed(workbench)), WHOLE)
})
