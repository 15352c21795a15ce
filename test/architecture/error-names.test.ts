// Node.js names only the system errors that libuv knows. A comparison with any other name is never true.
//
// Runs: computing
import { readFileSync, readdirSync } from 'node:fs'
import { constants } from 'node:os'
import { join } from 'node:path'
import { getSystemErrorMap } from 'node:util'
import t from 'tap'
import { repositoryRoot } from '../support/repository.ts'

t.test('each system error that the source names has that name in Node.js', async (t) => {
  const known = new Set([...getSystemErrorMap().values()].map(([name]) => name))
  const root = join(repositoryRoot, 'src')
  const names = (readdirSync(root, { recursive: true }) as string[])
    .filter((file) => file.endsWith('.ts') && !file.endsWith('.test.ts'))
    .flatMap((file) => readFileSync(join(root, file), 'utf8').match(/\bE[A-Z]+\b/g) ?? [])
  t.ok(names.includes('ENOSPC'))
  t.same(
    names.filter((name) => name in constants.errno && !known.has(name)),
    [],
  )
})
