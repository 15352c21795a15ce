// `npm run bench` finds its programs by name, and continues from a record.
import { readFileSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { containing, matches } from '#support/match.ts'
import { repositoryRoot } from '../support/repository.ts'
import { Workbench } from '../support/workbench.ts'

const workbench = new Workbench(t)

async function bench(...args: string[]): Promise<{ code: number | null; stdout: string; stderr: string }> {
  const child = workbench.spawn(process.execPath, [join(repositoryRoot, 'bench/run.mjs'), ...args])
  return { ...(await child.exited), stdout: child.stdout, stderr: child.stderr }
}

await t.test('lists every benchmark that the manual names', async (t) => {
  const { stdout } = await bench('list')
  const page = readFileSync(join(repositoryRoot, 'docs/bench.md'), 'utf8')
  for (const name of new Set(page.match(/(?<=npm run bench -- )(?!list)[a-z][a-z-]*/g)))
    t.match(stdout, containing(`  ${name} `))
  matches(t, await bench('none'), { code: 1, stderr: /there is no benchmark "none"/ })
})

await t.test('flags without a name go to the simple loads', async (t) => {
  matches(t, await bench('--list', '--only', 'txn-put'), { code: 0, stdout: /^txn-put, 1000 clients.*\n$/ })
})

await t.test('repeats only the runs that failed or are missing', async (t) => {
  const record = join(workbench.directory(), 'runs')
  const line = (contender: string, outcome: object): string =>
    `${JSON.stringify({ title: 'Replicas', round: 0, contender, ...outcome })}\n`
  writeFileSync(record, line('0', { figures: { recorded: 777 } }) + line('1', { error: 'killed' }))
  matches(t, await bench('replicas', '--brief', '--counts=0,1,2', '--record', record), {
    code: 0,
    stdout: /recorded +\| 777 /,
  })
  const added = readFileSync(record, 'utf8').trim().split('\n').slice(2)
  t.same(
    added.map((run) => (JSON.parse(run) as { contender: string }).contender),
    ['1', '2'],
  )
})

await t.test('all prints the runs that its directory has', async (t) => {
  const directory = workbench.directory()
  const args = ['all', '--brief', '--only=replicas', '--record', directory]
  matches(t, await bench(...args), { code: 0 })
  const record = join(directory, readdirSync(directory)[0]!)
  writeFileSync(record, readFileSync(record, 'utf8').replace('plain learners', 'a recorded row'))
  matches(t, await bench(...args), { code: 0, stdout: /a recorded row/ })
})
