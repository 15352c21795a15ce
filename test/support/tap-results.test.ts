// Runs: quick
import t from 'tap'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { repositoryRoot } from './repository.ts'

interface Results {
  readonly passed: number
  readonly failed: number
  readonly skipped: readonly { readonly name: string; readonly reason: string }[]
}

const { readTap } = (await import(pathToFileURL(join(repositoryRoot, 'scripts/tap-results.mjs')).href)) as unknown as {
  readTap(output: string): Results
}

const cases: Record<string, [output: string, expected: Results]> = {
  'a skipped test has not passed': [
    'ok 1 - a # SKIP no \\# tool\nok 2 - b # time=1.2ms\nok 3 - c # SKIP\nok 4 - d # TODO later',
    {
      passed: 1,
      failed: 0,
      skipped: [
        { name: 'a', reason: 'no # tool' },
        { name: 'c', reason: '' },
        { name: 'd', reason: 'later' },
      ],
    },
  ],
  'a skipped part is named under its test, which passes by its other parts': [
    '# Subtest: a\n    ok 1 - part # SKIP why\n    ok 2 - yes\n    1..2\nok 1 - a # time=4ms',
    { passed: 1, failed: 0, skipped: [{ name: 'a > part', reason: 'why' }] },
  ],
  'a test whose parts were all skipped has not passed': [
    '        ok 1 - deep # SKIP why\n    ok 1 - middle\nok 1 - a\n    ok 1 - other\nok 2 - b',
    { passed: 1, failed: 0, skipped: [{ name: 'a > middle > deep', reason: 'why' }] },
  ],
  'a failure counts once, whatever was skipped beside it': [
    '    ok 1 - x # SKIP why\n    not ok 2 - y\n      ---\n      ok: 1\n      ...\nnot ok 1 - a',
    { passed: 0, failed: 1, skipped: [{ name: 'a > x', reason: 'why' }] },
  ],
  'a failed test with a skip directive has failed': ['not ok 1 - a # SKIP why', { passed: 0, failed: 1, skipped: [] }],
  'a failure after the plan counts': [
    'TAP version 14\nok 1 - a\n1..1\n\nnot ok - file.js: exit code 1\n',
    { passed: 1, failed: 1, skipped: [] },
  ],
  'other output is not counted': ['okay\n# ok 1\nTAP version 14\n1..0', { passed: 0, failed: 0, skipped: [] }],
}

for (const [name, [output, expected]] of Object.entries(cases)) {
  t.test(name, async (t) => {
    t.same(readTap(output), expected)
  })
}
