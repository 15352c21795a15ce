import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { throws } from '#support/match.ts'
import { optionsToArguments, optionTypes } from './option-types.ts'

t.test('src/server/embed/flag-options.ts has an option for every flag', async (t) => {
  const path = join(import.meta.dirname, '../../../src/server/embed/flag-options.ts')
  if (process.env['GENERATE'] === '1') {
    writeFileSync(path, optionTypes())
    return
  }
  t.equal(readFileSync(path, 'utf8'), optionTypes(), 'npm run generate rewrites it')
})

t.test('options become arguments', async (t) => {
  const options = {
    name: 'a b',
    listenClientUrls: ['http://127.0.0.1:1', 'http://127.0.0.1:2'],
    quotaBackendBytes: 1e9,
    autoCompactionRetention: '5m',
    corruptCheckTime: 1500,
    preVote: false,
    featureGates: { CompactHashCheck: true, LeaseCheckpoint: false },
    walDir: undefined,
  }
  t.same(optionsToArguments(options), [
    '--name=a b',
    '--listen-client-urls=http://127.0.0.1:1,http://127.0.0.1:2',
    '--quota-backend-bytes=1000000000',
    '--auto-compaction-retention=5m',
    '--corrupt-check-time=1500ms',
    '--pre-vote=false',
    '--feature-gates=CompactHashCheck=true,LeaseCheckpoint=false',
  ])
  throws(
    t,
    () => optionsToArguments({ lisenClientUrls: '' }),
    new TypeError('there is no option lisenClientUrls; did you mean listenClientUrls?'),
  )
  throws(
    t,
    () => optionsToArguments({ loger: 1 }, ['logger']),
    new TypeError('there is no option loger; did you mean logger?'),
  )
  throws(t, () => optionsToArguments({ configFile: 'a' }), new TypeError('there is no option configFile'))
  throws(t, () => optionsToArguments({ name: null }), new TypeError('the option name cannot be null'))
})
