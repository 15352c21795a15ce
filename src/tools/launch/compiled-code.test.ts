import { chmodSync, mkdirSync, readdirSync, rmSync, statSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { temporaryDirectory } from '#support/host.js'
import { cacheDirectory, removeOld } from './compiled-code.js'
import { lacks } from '#support/host/platform.js'

const us = process.getuid?.() ?? 0

t.test(
  'creates the directory in the user’s cache directory, accessible only to the user',
  { skip: lacks.userIds },
  async (t) => {
    const HOME = temporaryDirectory(t)
    const directory = join(HOME, '.cache/quorate')
    mkdirSync(join(HOME, '.cache'))
    t.equal(cacheDirectory({ HOME }), directory)
    t.equal(statSync(directory).mode & 0o777, 0o700)
    t.equal(cacheDirectory({ HOME }), directory, 'again')
    const chosen = join(HOME, 'chosen')
    t.equal(cacheDirectory({ HOME, XDG_CACHE_HOME: chosen }), join(chosen, 'quorate'))
    t.equal(cacheDirectory({ XDG_CACHE_HOME: chosen, NODE_COMPILE_CACHE: HOME }), join(HOME, 'quorate'))
    t.equal(
      cacheDirectory({ HOME, XDG_CACHE_HOME: 'relative' }),
      directory,
      'as the specification of that variable says',
    )
  },
)

t.test('writes nothing without a home directory owned by the user', async (t) => {
  const HOME = temporaryDirectory(t)
  t.equal(cacheDirectory({}), undefined)
  t.equal(cacheDirectory({ HOME: '' }), undefined)
  t.equal(cacheDirectory({ HOME: 'relative' }), undefined)
  t.equal(cacheDirectory({ HOME: join(HOME, 'missing') }), undefined)
  t.equal(cacheDirectory({ HOME }, us + 1), undefined)
  t.same(readdirSync(HOME), [])
})

t.test('leaves nothing in a home that is, or may become, a data directory', { skip: lacks.userIds }, async (t) => {
  const HOME = temporaryDirectory(t)
  t.equal(cacheDirectory({ HOME }), undefined)
  t.same(readdirSync(HOME), [])
  for (const path of ['member/snap', '.cache/quorate/v24']) mkdirSync(join(HOME, path), { recursive: true })
  t.equal(cacheDirectory({ HOME }), undefined)
  t.same(readdirSync(HOME), ['member'], 'what 0.3.0 left is removed')
  for (const path of ['.cache/other', '.cache/quorate']) mkdirSync(join(HOME, path), { recursive: true })
  t.equal(cacheDirectory({ HOME }), undefined)
  t.same(readdirSync(join(HOME, '.cache')), ['other'], 'but not what other programs keep there')
})

t.test('does not run code that another user could have written', { skip: lacks.userIds }, async (t) => {
  const HOME = temporaryDirectory(t)
  const directory = join(HOME, '.cache/quorate')
  mkdirSync(directory, { recursive: true })
  chmodSync(directory, 0o770)
  t.equal(cacheDirectory({ HOME }), undefined, 'writable for the group')
  chmodSync(directory, 0o755)
  t.equal(cacheDirectory({ HOME }), directory)
  t.equal(cacheDirectory({ XDG_CACHE_HOME: join(HOME, '.cache') }, us + 1), undefined, 'of another user')
  rmSync(directory, { recursive: true })
  symlinkSync(HOME, directory)
  t.equal(cacheDirectory({ HOME }), undefined, 'a link')
})

t.test('the lack of a writable directory is not an error', async (t) => {
  const HOME = temporaryDirectory(t)
  writeFileSync(join(HOME, '.cache'), 'a file')
  t.equal(cacheDirectory({ HOME }), undefined)
  t.equal(cacheDirectory({ XDG_CACHE_HOME: '/proc' }), undefined)
})

t.test('removes files older than 30 days', async (t) => {
  const directory = temporaryDirectory(t)
  mkdirSync(join(directory, 'v24'))
  const nowMs = Date.now()
  for (const days of [1, 29, 31, 400]) {
    const path = join(directory, 'v24', String(days))
    writeFileSync(path, '')
    utimesSync(path, nowMs / 1000, nowMs / 1000 - days * 86_400)
  }
  removeOld(directory, nowMs)
  t.same(readdirSync(join(directory, 'v24')), ['1', '29'])
  removeOld(join(directory, 'missing'), nowMs)
})
