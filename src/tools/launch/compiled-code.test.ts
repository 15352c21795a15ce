import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { temporaryDirectory } from '#support/host.ts'
import { cacheDirectory, codeCacheFileName, removeOldCodeCaches } from './compiled-code.ts'
import { lacks } from '#support/host/platform.ts'

const NODE = 'v24.1.0-x64-0a1b2c3d-1000'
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
  for (const path of ['member/snap', '.cache']) mkdirSync(join(HOME, path), { recursive: true })
  t.equal(cacheDirectory({ HOME }), undefined)
  t.same(readdirSync(join(HOME, '.cache')), [])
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

t.test('removes compiled code older than 30 days, and no other file', async (t) => {
  const directory = temporaryDirectory(t)
  for (const name of [NODE, 'dev']) mkdirSync(join(directory, name))
  const own = [
    codeCacheFileName('server', 0xabc),
    `${codeCacheFileName('library', 2 ** 32 - 1)}.77`,
    `${NODE}/0a1b2c3d`,
  ]
  const others = ['my-cafe.code', 'server-1.code.bak', '0a1b2c3d', 'dev/0a1b2c3d', `${NODE}/notes`]
  const [all, nowMs] = [[...own, ...others], Date.now()]
  for (const name of all) {
    writeFileSync(join(directory, name), '')
    utimesSync(join(directory, name), nowMs / 1000, nowMs / 1000)
  }
  const leftAfter = (days: number): string[] => {
    removeOldCodeCaches(directory, nowMs + days * 86_400_000)
    return all.filter((name) => existsSync(join(directory, name)))
  }
  t.same([leftAfter(29), leftAfter(31)], [all, others])
  removeOldCodeCaches(join(directory, 'missing'), nowMs)
})
