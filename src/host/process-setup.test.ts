import { spawnSync } from 'node:child_process'
import t from 'tap'
import { matches } from '#support/match.ts'
import { silentLogger } from '../env/index.ts'
import { warnOfHostLimits } from './process-setup.ts'

const warningsWith = (ofUser: string, ofSlice: string): unknown[] => {
  const files: Record<string, string> = {
    '/proc/self/limits': `Max stack size  8388608  unlimited  bytes\nMax processes   ${ofUser}   100   processes`,
    '/proc/self/mountinfo': '30 25 0:26 / /cgroup rw - cgroup2 cgroup2 rw',
    '/proc/self/cgroup': '0::/slice/unit',
    '/cgroup/slice/pids.max': `${ofSlice}\n`,
  }
  const limits: unknown[] = []
  warnOfHostLimits(
    { ...silentLogger, warn: (_, fields) => limits.push(fields?.['limit']) },
    (path) => files[path] ?? '',
  )
  return limits
}

t.test('warns of too few threads, whether the user or a cgroup has the limit', async (t) => {
  t.same(warningsWith('unlimited', 'max'), [])
  t.same(warningsWith('16', '16'), [])
  t.same(warningsWith('15', 'max'), [15])
  t.same(warningsWith('unlimited', '12'), [12])
})

t.test('a warning of Node.js becomes one log record, and no plain text', async (t) => {
  const code = `
    import { EARLY_LOGGING, logRuntimeWarnings, openLogger } from ${JSON.stringify(new URL('index.ts', import.meta.url))}
    setTimeout(() => undefined, 2 ** 40)
    logRuntimeWarnings(openLogger(EARLY_LOGGING))`
  const { stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', code], { encoding: 'utf8' })
  matches(t, JSON.parse(stderr), {
    level: 'warn',
    msg: 'runtime warning',
    name: 'TimeoutOverflowWarning',
    warning: /32/,
  })
})
