import { chmodSync, mkdirSync, readdirSync, rmSync, statSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { temporaryFolder } from '../../host/testing.js'
import { cacheFolder, removeOld } from './compiled-code.js'

const us = process.getuid?.() ?? 0

t.test('creates the folder in the user’s cache directory, accessible only to the user', async (t) => {
  const HOME = temporaryFolder(t)
  const folder = join(HOME, '.cache/quorate')
  t.equal(cacheFolder({ HOME }), folder)
  t.equal(statSync(folder).mode & 0o777, 0o700)
  t.equal(cacheFolder({ HOME }), folder, 'again')
  const chosen = join(HOME, 'chosen')
  t.equal(cacheFolder({ HOME, XDG_CACHE_HOME: chosen }), join(chosen, 'quorate'))
  t.equal(cacheFolder({ XDG_CACHE_HOME: chosen, NODE_COMPILE_CACHE: HOME }), join(HOME, 'quorate'))
  t.equal(cacheFolder({ HOME, XDG_CACHE_HOME: 'relative' }), folder, 'as the specification of that variable says')
})

t.test('writes nothing without a home directory owned by the user', async (t) => {
  const HOME = temporaryFolder(t)
  t.equal(cacheFolder({}), undefined)
  t.equal(cacheFolder({ HOME: '' }), undefined)
  t.equal(cacheFolder({ HOME: 'relative' }), undefined)
  t.equal(cacheFolder({ HOME: join(HOME, 'missing') }), undefined)
  t.equal(cacheFolder({ HOME }, us + 1), undefined)
  t.same(readdirSync(HOME), [])
})

t.test('does not run code that another user could have written', async (t) => {
  const HOME = temporaryFolder(t)
  const folder = join(HOME, '.cache/quorate')
  mkdirSync(folder, { recursive: true })
  chmodSync(folder, 0o770)
  t.equal(cacheFolder({ HOME }), undefined, 'writable for the group')
  chmodSync(folder, 0o755)
  t.equal(cacheFolder({ HOME }), folder)
  t.equal(cacheFolder({ XDG_CACHE_HOME: join(HOME, '.cache') }, us + 1), undefined, 'of another user')
  rmSync(folder, { recursive: true })
  symlinkSync(HOME, folder)
  t.equal(cacheFolder({ HOME }), undefined, 'a link')
})

t.test('a place without a writable folder is no error', async (t) => {
  const HOME = temporaryFolder(t)
  writeFileSync(join(HOME, '.cache'), 'a file')
  t.equal(cacheFolder({ HOME }), undefined)
  t.equal(cacheFolder({ XDG_CACHE_HOME: '/proc' }), undefined)
})

t.test('removes files of more than 30 days', async (t) => {
  const folder = temporaryFolder(t)
  mkdirSync(join(folder, 'v24'))
  const nowMs = Date.now()
  for (const days of [1, 29, 31, 400]) {
    const path = join(folder, 'v24', String(days))
    writeFileSync(path, '')
    utimesSync(path, nowMs / 1000, nowMs / 1000 - days * 86_400)
  }
  removeOld(folder, nowMs)
  t.same(readdirSync(join(folder, 'v24')), ['1', '29'])
  removeOld(join(folder, 'missing'), nowMs)
})
