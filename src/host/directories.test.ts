import { chmodSync, chownSync, existsSync, mkdirSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { chownToDirectoryOwner, nodeDirectories, permissionText } from './directories.ts'
import { temporaryDirectory } from '#support/host.ts'
import { lacks } from '#support/host/platform.ts'
import { rejects } from '#support/match.ts'

t.test('formats modes like ls', async (t) => {
  for (const [mode, text] of [
    [0o40700, 'drwx------'],
    [0o40755, 'drwxr-xr-x'],
    [0o777, 'drwxrwxrwx'],
    [0, 'd---------'],
    [0o241, 'd-w-r----x'],
  ] as const) {
    t.equal(permissionText(mode), text, mode.toString(8))
  }
})

t.test('distinguishes a directory, a missing one and a file', { skip: lacks.modes }, async (t) => {
  const path = temporaryDirectory(t)
  chmodSync(path, 0o750)
  for (const name of ['b', 'a']) mkdirSync(join(path, name))
  t.same(await nodeDirectories.inspect(path), { kind: 'directory', names: ['a', 'b'], permission: 'drwxr-x---' })
  t.same(await nodeDirectories.inspect(join(path, 'none')), { kind: 'missing' })
  const file = join(path, 'file')
  writeFileSync(file, '')
  await rejects(t, nodeDirectories.inspect(file), { message: `open ${file}: not a directory` })
})

t.test('probing leaves no file', async (t) => {
  const path = temporaryDirectory(t)
  await nodeDirectories.probe(path)
  t.notOk(existsSync(join(path, '.touch')))
  mkdirSync(join(path, '.touch'))
  await rejects(t, nodeDirectories.probe(path), { message: `open ${join(path, '.touch')}: is a directory` })
})

t.test(
  "root gives only a member's files to the owner",
  { skip: process.getuid?.() !== 0 && 'needs root' },
  async (t) => {
    const path = temporaryDirectory(t)
    const names = ['db', 'keys']
    for (const name of names) writeFileSync(join(path, name), '')
    chownSync(path, 4242, 4242)
    await chownToDirectoryOwner(path, (name) => name === 'db')
    t.same(
      names.map((name) => statSync(join(path, name)).uid),
      [4242, 0],
    )
  },
)
