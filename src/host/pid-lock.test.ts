import { cpSync, existsSync, readFileSync, readdirSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t, { type Test } from 'tap'
import { seededRandom } from '#support/base.ts'
import { takePidLock } from './pid-lock.ts'
import { processStartTime } from './process-start.ts'
import { temporaryDirectory } from '#support/host.ts'
import { lacks } from '#support/host/platform.ts'
import { rejects } from '#support/match.ts'

/** A process that runs throughout the test and holds no lock. */
const OTHER = process.ppid

/** Returns a file whose lock file has `content`. */
const fileWithLock = (t: Test, content: string | Uint8Array): string => {
  const path = join(temporaryDirectory(t), 'f')
  writeFileSync(path, '')
  writeFileSync(`${path}.lock`, content)
  return path
}

t.test('takes over a lock whose pid was reused, or that is empty or corrupt', { skip: lacks.powerShell }, async (t) => {
  const random = seededRandom()
  const noise = Array.from({ length: 20 }, () => Buffer.concat([random.bytes(random.below(40)), Buffer.of(0)]))
  const reused = [`${OTHER} earlier\n`, `${process.pid} earlier\n`]
  for (const content of [...reused, '', `${OTHER}`, '0\n', `${2 ** 40}\n`, ...noise]) {
    const path = fileWithLock(t, content)
    writeFileSync(`${path}.claim-${OTHER}-earlier-00`, '')
    const release = await takePidLock(path)
    await rejects(t, takePidLock(path), { name: 'FileLocked' })
    await release()
    t.same(readdirSync(dirname(path)), ['f'])
  }
})

t.test(
  'leaves the lock of a running process, also if its start time is unknown',
  { skip: lacks.powerShell },
  async (t) => {
    const held = `${OTHER} ${await processStartTime(OTHER)}\n`
    const path = fileWithLock(t, held)
    await rejects(t, takePidLock(path), { message: `${path}: file already locked by process ${OTHER}` })
    t.equal(readFileSync(`${path}.lock`, 'latin1'), held)
    await t.rejects(takePidLock(fileWithLock(t, `${OTHER}\n`)), /if that is not quorate, remove .*f\.lock/)
  },
)

t.test('a copy of a locked directory is free, and the original stays locked under any name', async (t) => {
  const path = fileWithLock(t, '')
  await takePidLock(path)
  const start = await processStartTime(process.pid)
  t.equal(readFileSync(`${path}.lock`, 'latin1').trim(), `${process.pid} ${start}`.trim(), 'as 0.11.0 reads it')
  const [copy, moved] = [join(temporaryDirectory(t), 'copy'), join(temporaryDirectory(t), 'moved')]
  cpSync(dirname(path), copy, { recursive: true })
  writeFileSync(join(copy, `f.claim-${process.pid}-${start}-00-${statSync(dirname(path), { bigint: true }).ino}`), '')
  await takePidLock(join(copy, 'f'))
  renameSync(copy, moved)
  for (const each of [path, join(moved, 'f')]) await rejects(t, takePidLock(each), { name: 'FileLocked' })
})

t.test('leaves a lock whose .lock-dir names another process', async (t) => {
  const path = fileWithLock(t, `${OTHER} ${await processStartTime(OTHER)}`.trim() + '\n')
  writeFileSync(`${path}.lock-dir`, `${process.pid} earlier 1\n`)
  await rejects(t, takePidLock(path), { name: 'FileLocked' })
})

t.test('exactly one of many takes over a stale lock', { skip: lacks.powerShell }, async (t) => {
  // Pauses that are short beside the steps, as on a slow machine.
  const pause = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))
  const round = async (): Promise<void> => {
    const path = fileWithLock(t, `${OTHER} earlier\n`)
    const results = await Promise.allSettled([1, 2, 3, 4].map(() => takePidLock(path, pause)))
    t.equal(results.filter(({ status }) => status === 'fulfilled').length, 1)
    t.same(readdirSync(dirname(path)).sort(), ['f', 'f.lock', 'f.lock-dir'])
  }
  await Promise.all(Array.from({ length: 10 }, round))
})

t.test(
  "reads the start of a process with macOS's command",
  { skip: !existsSync('/bin/ps') && 'needs ps' },
  async (t) => {
    t.match(await processStartTime(OTHER, 'darwin'), /^[A-Za-z]{6}\d{11,12}$/)
    t.equal(await processStartTime(2 ** 22 + 1, 'darwin'), '', 'no such process')
  },
)
