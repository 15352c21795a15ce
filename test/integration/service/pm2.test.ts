// The cron job of docs/node/service.md in four workers of the real PM2, with the packed package.
//
// Runs: gate, long
// Needs: pm2
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { example } from '../../docs/examples.js'
import { cleanEnvironment } from '../../support/child.js'
import { missing, mustFindTool, repositoryRoot } from '../../support/repository.js'
import { HANG_MS, waitFor, within } from '../../support/wait.js'
import { Workbench } from '../../support/workbench.js'
import { MARK, markedPids } from './fleet.js'
import { installed } from './installed.js'

const MEMBER = example('docs/node/service.md', '// Runs in every worker')
const CRON = example('docs/node/service.md', 'import { randomUUID }')
const APP = example('docs/node/service.md', 'import { once }')
const CONFIG = example('docs/node/service.md', 'module.exports')

/**
 * Records in one file what each worker makes of each run. A busy machine can leave a second without any worker awake, so
 * a run counts as missed only if a worker that was not stopping has declined it, and none has started it.
 */
const WITNESS = `import { appendFileSync } from 'node:fs'
import cron from 'node-cron'
import './cron.js'
let isStopping = false
process.once('SIGINT', () => (isStopping = true))
const note = (what, { date }) => appendFileSync('runs', [what, date.getTime(), process.pid].join(' ') + '\\n')
for (const task of cron.getTasks().values()) {
  task.on('execution:finished', (run) => note('ran', run))
  task.on('execution:skipped', (run) => isStopping || note('declined', run))
}
`
/** Keeps PM2 from asking its makers for a newer version, and from starting their agent. */
const OFFLINE = { PM2_DISCRETE_MODE: 'true', PM2_DISABLE_VERSION_CHECK: 'true', PM2_NO_INTERACTION: 'true' }

const skip = process.platform !== 'linux' ? 'reads /proc' : missing('pm2')

const text = (path: string): string => (existsSync(path) ? readFileSync(path, 'utf8') : '')

/** Returns a PM2 of its own for the project `cwd`. `home` is the user's directory, and PM2's. */
function pm2In(workbench: Workbench, cwd: string, variables: Record<string, string> = {}) {
  const home = workbench.directory()
  const own = { HOME: home, PM2_HOME: home, XDG_CACHE_HOME: home, NODE_ENV: 'production', [MARK]: cwd }
  const env = { ...cleanEnvironment(), ...OFFLINE, ...own, ...variables }
  // After a failure, PM2's daemon would go on.
  workbench.own({ close: () => markedPids(cwd).forEach((pid) => process.kill(pid, 'SIGKILL')) })
  const pm2 = async (...args: string[]): Promise<string> => {
    const command = workbench.spawn(process.execPath, [mustFindTool('pm2'), ...args], { cwd, env })
    const { code } = await within(`pm2 ${args[0]}`, HANG_MS, command.exited)
    if (code !== 0) throw new Error(command.stdout + command.stderr)
    return command.stdout
  }
  return { home, pm2 }
}

/** Returns a project whose `app.js` is the guide's `member.js`, with its data in `DATA_DIR`. */
function smallProject(workbench: Workbench): string {
  const cwd = workbench.directory()
  mkdirSync(join(cwd, 'node_modules'))
  symlinkSync(repositoryRoot, join(cwd, 'node_modules/quorate'))
  writeFileSync(join(cwd, 'package.json'), '{ "type": "module" }')
  writeFileSync(join(cwd, 'app.js'), `${MEMBER}await client.put('a', '')\nconsole.log('started')\n`)
  return cwd
}

t.test('a worker whose start is refused exits', { skip }, async (t) => {
  const workbench = new Workbench(t)
  const { home, pm2 } = pm2In(workbench, smallProject(workbench), { DATA_DIR: 'data' })
  await pm2('start', 'app.js', '--instances=1', '--no-autorestart')
  await waitFor('its exit', () => text(join(home, 'pm2.log')).includes('exited with code [1]'), { intervalMs: 100 })
  t.match(text(join(home, 'logs/app-error-0.log')), /OptionRefused: dataDir: data is inside/)
})

const [, ...IGNORE] = /`(--ignore-watch) '(.*?)'`/.exec(text(join(repositoryRoot, 'docs/node/service.md')))!

for (const [where, variables, flags] of [
  ['outside the project', {}, []],
  ["inside it, and the guide's setting", { DATA_DIR: 'data', NODE_ENV: 'development' }, IGNORE],
] as const)
  t.test(`--watch restarts nothing with the data ${where}`, { skip }, async (t) => {
    const workbench = new Workbench(t)
    const { home, pm2 } = pm2In(workbench, smallProject(workbench), variables)
    await pm2('start', 'app.js', '--watch', ...flags)
    const log = (): string => text(join(home, 'pm2.log'))
    const isOver = () => text(join(home, 'logs/app-out.log')).includes('started') || log().includes('Change detected')
    await waitFor('the start', isOver, { intervalMs: 100, detail: log })
    t.match(log(), /Start watching/)
    t.notMatch(log(), /Change detected/)
  })

t.test('no run happens twice, and a reload misses none', { skip }, async (t) => {
  const workbench = new Workbench(t)
  const cwd = installed(workbench)
  symlinkSync(new URL('..', import.meta.resolve('node-cron')), join(cwd, 'node_modules/node-cron'))
  const files = {
    'package.json': '{ "type": "module" }',
    'member.js': MEMBER,
    'cron.js': CRON,
    'app.js': `import './witness.js'\n${APP}`,
    'witness.js': WITNESS,
    'ecosystem.config.cjs': CONFIG,
    // PM2 then waits for a port that the workers never open, by default for 3 s.
    'impatient.config.cjs': CONFIG.replace('wait_ready: true', 'wait_ready: false').replace('60_000', '100'),
  }
  for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text)
  const { home, pm2 } = pm2In(workbench, cwd)

  const notes = () =>
    [...text(join(cwd, 'runs')).matchAll(/^(\w+) (\d+) (\d+)\n/gm)].map(([, what, run, pid]) => {
      return { what, run: Number(run), pid: Number(pid) }
    })
  const runsThat = (what: string): number[] => notes().flatMap((note) => (note.what === what ? note.run : []))
  const workers = (): number[] => markedPids(cwd, /app\.js|ProcessContainer/)
  const holder = (): number => Number(text(join(home, 'web-data/quorate/pid')))
  const detail = (): string => text(join(home, 'pm2.log')).slice(-2000) + text(join(cwd, 'runs')).slice(-500)
  /** Waits until there are `count` workers, none of them `gone`, that all take part in a run from now on. */
  const settled = async (count: number, gone: readonly number[] = []): Promise<void> => {
    const sinceMs = Date.now()
    const isSettled = (): boolean => {
      const [pids, recent] = [workers(), notes().filter(({ run }) => run > sinceMs)]
      const takesPart = (pid: number): boolean => !gone.includes(pid) && recent.some((note) => note.pid === pid)
      return pids.length === count && pids.every(takesPart) && recent.some(({ what }) => what === 'ran')
    }
    await waitFor(`${count} workers`, isSettled, { detail, intervalMs: 200 })
  }

  // A reload can turn `wait_ready` on, but not off.
  await pm2('start', 'impatient.config.cjs')
  await settled(4)
  for (const config of ['impatient.config.cjs', 'ecosystem.config.cjs']) {
    const [old, member] = [workers(), holder()]
    await pm2('reload', config)
    await settled(4, old)
    t.not(holder(), member, `the reload with ${config} has renewed the member`)
    t.equal((await pm2('jlist')).includes('"wait_ready":true'), config === 'ecosystem.config.cjs', 'with its setting')
  }
  await pm2('scale', 'web', '1')
  await settled(1)
  await pm2('scale', 'web', '4')
  await settled(4)
  // A killed worker may take the run that it has claimed with it.
  const lastCleanRun = Math.max(...runsThat('ran'))
  await waitFor('a later run', () => runsThat('ran').some((run) => run > lastCleanRun), { detail })
  const missed = () => runsThat('declined').filter((run) => run <= lastCleanRun && !runsThat('ran').includes(run))
  await waitFor('every run', () => missed().length === 0, { detail: () => `missed: ${missed().join()}\n${detail()}` })

  const member = holder()
  process.kill(member, 'SIGKILL')
  await waitFor('next member', () => holder() !== member, { detail })
  for (const pid of workers()) {
    process.kill(pid, 'SIGKILL')
    await settled(4, [pid])
  }

  await pm2('kill')
  await waitFor('end of all processes', () => markedPids(cwd).length === 0, { detail, intervalMs: 100 })
  t.same(runsThat('ran'), [...new Set(runsThat('ran'))], 'no run has happened twice')
  t.equal(text(join(home, 'pm2.log')).match(/exited with code \[[1-9]/g), null, 'no worker has failed')
})
