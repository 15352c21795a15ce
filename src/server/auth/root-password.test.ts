import t from 'tap'
import { CHECK_EVERY_MS, watchRootPassword } from './root-password.ts'
import { HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'
import { authpb } from '../../proto/index.ts'
import { StartFailed } from '../start-failed.ts'

const rootWith = (password: string): authpb.User =>
  Object.assign(new authpb.User(), { password: Buffer.from(password) })

/** A member whose "hash" is the password itself. An undefined `file` cannot be read. */
const start = async (file: string | undefined, stored: string, refusal?: StartFailed) => {
  const world = { file, root: rootWith(stored), enabled: true, hashes: 0, errors: [] as string[], wait: '' }
  const warnings: string[] = []
  const clock = new HandClock()
  let gauge = (): number => NaN
  const end = watchRootPassword({
    setting: '--quorate-root-password-file',
    authStore: {
      get enabled() {
        return world.enabled
      },
      user: () => world.root,
    },
    hasher: { matches: async (password, hash) => (world.hashes++, password === Buffer.from(hash!).toString()) },
    read: async () =>
      world.file === undefined ? Promise.reject(new Error('no such file')) : { password: world.file, refusal },
    replace: async (_hash, password) => void (world.root = rootWith(password)),
    clock,
    eventHistory: { did: () => undefined, waits: (_task, why = '') => void (world.wait = why) },
    logger: {
      error: (message) => void world.errors.push(message),
      warn: (message) => void warnings.push(message),
      info: () => undefined,
    },
    metrics: { gaugeFrom: (_name, _help, read) => void (gauge = read) },
  })
  await clock.settle()
  /** Returns the metric after the next check. */
  const next = async (): Promise<number> => {
    clock.tick(CHECK_EVERY_MS)
    await clock.settle()
    return gauge()
  }
  return { world, warnings, next, end }
}

t.test('reports a wrong file at once, and until it is corrected', async (t) => {
  const { world, next } = await start('new', 'old')
  t.same(world.errors, ['--quorate-root-password-file does not match the password of root'])
  t.match(world.wait, /does not match/)
  t.equal(await next(), 1)
  world.file = undefined
  t.equal(await next(), 1, 'an unreadable file changes nothing')
  world.file = 'old'
  t.equal(await next(), 0)
  matches(t, world, { wait: /^$/, errors: { length: 1 }, hashes: 3 })
})

t.test('names the cause when the file cannot be decoded', async (t) => {
  const { world } = await start('', 'old', new StartFailed('refused', { error: new Error('/pw has zero bytes') }))
  t.match(world.wait, /does not match the password of root: \/pw has zero bytes$/)
})

t.test('notices a password that is changed in the cluster, while authentication is on', async (t) => {
  const { world, next } = await start('old', 'old')
  t.equal(await next(), 0)
  world.root = rootWith('new')
  t.equal(await next(), 1)
  world.enabled = false
  t.equal(await next(), 0)
  world.enabled = true
  t.equal(await next(), 1)
})

t.test('warns once each time that authentication is off', async (t) => {
  const { world, warnings, next } = await start('old', 'old')
  const counts = []
  for (const enabled of [true, false, false, true, false]) {
    world.enabled = enabled
    await next()
    counts.push(warnings.length)
  }
  t.same(counts, [0, 1, 1, 1, 2])
  t.match(warnings[0], /authentication is off/)
})

t.test('replaces an empty password, but only with a usable one', async (t) => {
  const usable = await start('new', '')
  t.same([String(usable.world.root.password), await usable.next(), usable.world.errors], ['new', 0, []])
  const unusable = await start('two\nlines', '', new StartFailed('refused', { error: new Error('several lines') }))
  t.same([String(unusable.world.root.password), await unusable.next()], ['', 1])
})

t.test('checks nothing after its end', async (t) => {
  const { world, next, end } = await start('old', 'old')
  end()
  world.file = 'new'
  t.equal(await next(), 0)
})
