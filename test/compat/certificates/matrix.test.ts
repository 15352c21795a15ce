// The certificate matrix. test/stress/certificates also dials every case.
//
// Runs: release

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { repositoryRoot } from '../../support/repository.ts'
import { ADMITTED_BY_OPENSSL, REFUSED, compareVerdicts } from './matrix.ts'

compareVerdicts(t, 'main cases')

t.test('the manual lists every difference', async (t) => {
  const manual = readFileSync(join(repositoryRoot, 'docs/reference/compatibility.md'), 'utf8')
  for (const words of new Set(Object.values({ ...ADMITTED_BY_OPENSSL, ...REFUSED })))
    t.ok(manual.includes(words), words)
})
