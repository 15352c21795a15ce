import t from 'tap'
import { nearestName } from './nearest-name.ts'

t.test('finds the intended name, or none', async (t) => {
  const names = ['dataDir', 'walDir', 'listenClientUrls', 'listenPeerUrls', 'maxWals', 'name']
  const cases: readonly [string, string | undefined][] = [
    ['datadir', 'dataDir'],
    ['data-dir', 'dataDir'],
    ['lisenClientUrls', 'listenClientUrls'],
    ['listenClientURL', 'listenClientUrls'],
    ['maxWal', 'maxWals'],
    ['nane', 'name'],
    ['nmae', 'name'],
    ['dtaaDir', 'dataDir'],
    ['note', undefined],
    ['port', undefined],
    ['', undefined],
  ]
  for (const [given, wanted] of cases) t.equal(nearestName(given, names), wanted, given)
})
