// `startMember` under `node --watch`, as in development.
import { appendFileSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { cleanEnvironment } from '../../support/child.ts'
import { freePortPair } from '../../support/ports.ts'
import { repositoryRoot } from '../../support/repository.ts'
import { waitFor } from '../../support/wait.ts'
import { Workbench } from '../../support/workbench.ts'
import { MARK, markedPids } from './fleet.ts'

/** It never calls `close`, so each restart may meet the member of the run before. */
const PROGRAM = `import { startMember } from 'quorate'
const { client } = await startMember({ dataDir: 'data', address: process.env.ADDRESS })
console.log('found', (await client.get('note'))?.value)
await client.put('note', 'kept')
setInterval(() => {}, 1000)
console.log('started')
`
const NOT_LINUX = process.platform !== 'linux' && 'reads /proc'

t.test('an edit restarts the program with its data, and no process is left', { skip: NOT_LINUX }, async (t) => {
  const workbench = new Workbench(t)
  const cwd = workbench.directory()
  mkdirSync(join(cwd, 'node_modules'))
  symlinkSync(repositoryRoot, join(cwd, 'node_modules/quorate'))
  writeFileSync(join(cwd, 'app.mjs'), PROGRAM)
  const env = { ...cleanEnvironment(), ADDRESS: `127.0.0.1:${await freePortPair()}`, [MARK]: cwd }
  const watcher = workbench.spawn(process.execPath, ['--watch', 'app.mjs'], { cwd, env })
  // After a failure, the program would outlive a killed watcher.
  workbench.own({ close: () => markedPids(cwd).forEach((pid) => process.kill(pid, 'SIGKILL')) })
  const detail = (): string => watcher.stdout + watcher.stderr
  const printed = (line: string): Promise<boolean> =>
    waitFor(
      line,
      () => {
        if (watcher.stdout.includes('Failed running')) throw new Error(detail())
        return watcher.stdout.includes(`${line}\n`)
      },
      { detail },
    )

  await printed('started')
  const before = markedPids(cwd)
  t.equal(before.length, 3, 'the watcher, the program and its member')

  appendFileSync(join(cwd, 'app.mjs'), "console.log('edited')\n")
  await printed('edited')
  t.same(watcher.stdout.match(/(?<=found )\w+/g), ['undefined', 'kept'], 'one restart, with the data')
  const others = (): number[] => markedPids(cwd).filter((pid) => pid !== watcher.pid)
  await waitFor('end of the first run', () => !others().some((pid) => before.includes(pid)), { intervalMs: 100 })
  t.equal(others().length, 2, 'a new program and a new member')
  t.notMatch(watcher.stderr, /member has exited|in use/)

  watcher.signal('SIGINT')
  await waitFor('end of all processes', () => markedPids(cwd).length === 0, { detail, intervalMs: 100 })
})
