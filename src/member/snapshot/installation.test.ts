import t from 'tap'
import { throws } from '#support/match.ts'
import { SnapshotInstallation, type InstallationStage } from './installation.ts'

const walk = (...stages: InstallationStage[]): InstallationStage => {
  const installation = new SnapshotInstallation()
  for (const stage of stages) installation.enter(stage)
  return installation.stage
}

t.test('an installation allows only the defined transitions', async (t) => {
  t.equal(walk('receiving', 'waiting-for-log', 'switching', 'idle', 'receiving', 'idle'), 'idle')
  t.equal(walk('receiving', 'waiting-for-log', 'idle'), 'idle', 'consensus does not want it')
  for (const wrong of [
    ['waiting-for-log'],
    ['switching'],
    ['idle'],
    ['receiving', 'switching'],
    ['receiving', 'receiving'],
    ['receiving', 'waiting-for-log', 'receiving'],
  ])
    throws(t, () => walk(...(wrong as InstallationStage[])), { message: /an installation goes from/ })
  t.throws(
    () => walk('receiving', 'waiting-for-log', 'switching', 'receiving'),
    /an installation goes from switching to receiving/,
    'not before the state was exchanged',
  )
})
