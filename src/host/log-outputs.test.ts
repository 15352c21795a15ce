import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, constants, openSync, readSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { until } from '#support/base.js'
import { temporaryDirectory } from '#support/host.js'
import { openOutput } from './log-outputs.js'

const LINES = 4000
const lineAt = (i: number): string => `${String(i).padEnd(999)}\n`

t.test('a named pipe that is not read keeps whole lines in order, and counts the rest', async (t) => {
  const path = join(temporaryDirectory(t), 'pipe')
  execFileSync('mkfifo', [path])
  const reader = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK)
  t.teardown(() => closeSync(reader))
  const output = openOutput(path, undefined)
  for (let i = 0; i < LINES; i++) output.write(lineAt(i))
  const kept = LINES - output.droppedLines!
  t.ok(kept > 1000 && kept < LINES, `${kept} lines wait`)
  const bytes = Buffer.alloc(kept * 1000)
  let count = 0
  await until(() => {
    try {
      count += readSync(reader, bytes, count, bytes.length - count, null)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error
    }
    return count === bytes.length
  })
  t.ok(String(bytes) === Array.from({ length: kept }, (_, i) => lineAt(i)).join(''))
  await output.close()
})

t.test('a process whose standard error is not read continues, and ends', async (t) => {
  const script = `
    import { openOutput } from ${JSON.stringify(join(import.meta.dirname, 'log-outputs.js'))}
    const output = openOutput('stderr', undefined)
    for (let i = 0; i < ${LINES}; i++) output.write('x'.repeat(999) + '\\n')
    process.exitCode = output.droppedLines > 0 ? 7 : 0`
  const child = spawn(process.execPath, ['--input-type=module', '-e', script], { stdio: ['ignore', 'ignore', 'pipe'] })
  t.teardown(() => void child.kill('SIGKILL'))
  t.same(await once(child, 'exit'), [7, null])
})
