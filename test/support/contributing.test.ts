// Checks what a contributor meets first: the documented test commands, and the files that git and Docker ignore.
//
// Runs: quick
import { existsSync, readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { slashed } from '#support/host/platform.ts'
import { repositoryRoot } from './repository.ts'

const read = (path: string): string => readFileSync(join(repositoryRoot, path), 'utf8')
const filesBelow = (directory: string): string[] =>
  (readdirSync(join(repositoryRoot, directory), { recursive: true }) as string[]).map(
    (name) => `${directory}/${slashed(name)}`,
  )

t.test('each documented argument of the test command is a path, or a part of the path of a test', async (t) => {
  const tests = ['src', 'test'].flatMap(filesBelow).filter((path) => path.endsWith('.test.ts'))
  const pages = ['CONTRIBUTING.md', 'scripts/test.mjs', ...filesBelow('docs').filter((path) => path.endsWith('.md'))]
  const words = pages.flatMap((page) => read(page).match(/(?<=node scripts\/test\.mjs )[a-z][\w/.-]*/g) ?? [])
  t.ok(words.length > 0)
  const dead = words.filter(
    (word) => !existsSync(join(repositoryRoot, word)) && !tests.some((path) => path.includes(word)),
  )
  t.same(dead, [])
})

t.test('git and Docker ignore the keys that `cert create` writes, in any directory', async (t) => {
  t.match(read('.gitignore'), /^pki\/$/m)
  t.match(read('.dockerignore'), /^\*\*\/pki$/m)
})
