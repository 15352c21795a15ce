import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, constants, fstatSync, openSync, readFileSync, readSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { until } from '#support/base.ts'
import { temporaryDirectory } from '#support/host.ts'
import { DatagramReceiver, missingDatagrams } from '#support/host/datagrams.ts'
import { openJournald, openOutput } from './log-outputs.ts'
import { invokedName } from './machine.ts'
import { lacks } from '#support/host/platform.ts'

const LINES = 4000
const lineAt = (i: number): string => `${String(i).padEnd(999)}\n`

t.test(
  'a named pipe that is not read keeps whole lines in order, and counts the rest',
  { skip: lacks.fifos },
  async (t) => {
    const path = join(temporaryDirectory(t), 'pipe')
    execFileSync('mkfifo', [path])
    const reader = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK)
    t.teardown(() => closeSync(reader))
    const output = openOutput(path, undefined)
    for (let i = 0; i < LINES; i++) output.write(lineAt(i), 'info')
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
  },
)

t.test('a process whose standard error is not read continues, and ends', { skip: lacks.fifos }, async (t) => {
  const script = `
    import { openOutput } from ${JSON.stringify(new URL('log-outputs.ts', import.meta.url).href)}
    const output = openOutput('stderr', undefined)
    for (let i = 0; i < ${LINES}; i++) output.write('x'.repeat(999) + '\\n')
    process.exitCode = output.droppedLines > 0 ? 7 : 0`
  const child = spawn(process.execPath, ['--input-type=module', '-e', script], { stdio: ['ignore', 'ignore', 'pipe'] })
  t.teardown(() => void child.kill('SIGKILL'))
  t.same(await once(child, 'exit'), [7, null])
})

t.test(
  'the journal gets one entry for each line, with its priority, in order',
  { skip: missingDatagrams },
  async (t) => {
    const path = join(temporaryDirectory(t), 'journal')
    const journal = new DatagramReceiver(t, path)
    const output = openJournald(path)
    output.write('a\nPRIORITY=0\n', 'warn')
    t.same(journal.take(), [
      'PRIORITY=4\nSYSLOG_IDENTIFIER=NAME\nMESSAGE\n\x0c\0\0\0\0\0\0\0a\nPRIORITY=0\n'.replace('NAME', invokedName()),
    ])
    output.write('x'.repeat(1_000_000), 'fatal')
    const cut = journal.take().map((entry) => [entry.slice(0, 10), /x+\n$/.exec(entry)![0].length])
    t.same(cut, [['PRIORITY=2', 128 * 1024 + 1]], 'a line that no datagram can hold is cut')

    // More than the queue of a socket holds.
    const lines = Array.from({ length: 2000 }, (_, i) => `line ${i}`)
    for (const line of lines) output.write(`${line}\n`, 'info')
    const taken: string[] = []
    await until(() => taken.push(...journal.take()) === lines.length)
    t.same(
      taken.map((entry) => /line \d+/.exec(entry)?.[0]),
      lines,
    )
    await output.close()
  },
)

t.test('lines on a standard stream have priorities only if that stream is the journal', async (t) => {
  const path = join(temporaryDirectory(t), 'stream')
  const script = `
    import { openLogger } from ${JSON.stringify(new URL('process-logger.ts', import.meta.url).href)}
    const logger = openLogger({ level: 'info', format: 'console', outputs: ['stderr'], stackTraces: false })
    logger.info('a'), logger.warn('b'), logger.error('c\\nd')`
  const prefixes = (isJournal: boolean): unknown => {
    const fd = openSync(path, 'w')
    const { dev, ino } = fstatSync(fd, { bigint: true })
    const env = { JOURNAL_STREAM: `${dev}:${isJournal ? ino : ino + 1n}` }
    execFileSync(process.execPath, ['--input-type=module', '-e', script], { env, stdio: ['ignore', 'ignore', fd] })
    closeSync(fd)
    return readFileSync(path, 'utf8')
      .trimEnd()
      .split('\n')
      .map((line) => /^(<\d>)?/.exec(line)![0])
  }
  t.same(prefixes(true), ['', '<4>', '<3>', '<3>'])
  t.same(prefixes(false), ['', '', '', ''])
})
