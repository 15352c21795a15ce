// The brief form of the scenario of `startMember` under Wine, with the packed package.
//
// Runs: release
// Needs: wine for node
import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { pack } from '../../integration/service/installed.ts'
import { BRIEF, runScenario } from '../../integration/service/scenario.ts'
import { Workbench } from '../../support/workbench.ts'
import { Wine } from './wine.ts'

t.test('a service is its own cluster', async (t) => {
  const workbench = new Workbench(t)
  const wine = Wine.open(workbench)
  const { cwd } = wine
  mkdirSync(cwd)
  writeFileSync(join(cwd, 'package.json'), '{ "private": true }')
  const flags = ['--os=win32', '--cpu=x64', '--ignore-scripts', '--prefer-offline', '--no-audit', '--loglevel=error']
  execFileSync('npm', ['install', pack(workbench), ...flags], { cwd })
  await runScenario(
    t,
    workbench,
    { cwd, hasSignals: false, start: (args, env) => wine.start(args, { ...env, NODE_ENV: 'test' }) },
    BRIEF,
  )
})
