// Old versions of Node.js must be able to parse the first file that runs, so that it can tell the user.
import { spawnSync } from 'node:child_process'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'acorn'
import t from 'tap'
import { repositoryRoot } from '../../support/repository.ts'
import { Workbench } from '../../support/workbench.ts'

/** Node.js 12 knows the syntax of ES2019, and `import()`, `import.meta` of ES2020 in modules. */
const FILES = [
  ['bin/quorate.js', 'module', 2020],
  ['bin/node-version.cjs', 'script', 2019],
  ['bundle/index.js', 'module', 2019],
  ['bundle/index.cjs', 'script', 2019],
] as const

t.test('Node.js 12 can parse the entry points', async (t) => {
  for (const [file, sourceType, ecmaVersion] of FILES) {
    const text = readFileSync(join(repositoryRoot, file), 'utf8')
    t.doesNotThrow(() => parse(text, { ecmaVersion, sourceType, allowHashBang: true }), file)
    // ES2020 has both, Node.js 12 neither.
    if (sourceType === 'module') t.notMatch(text, /\?\.|\?\?|from 'node:/, file)
  }
})

t.test('a Node.js that is too old gets a one-line error', async (t) => {
  const directory = new Workbench(t).directory()
  cpSync(join(repositoryRoot, 'bin'), join(directory, 'bin'), { recursive: true })
  const { scripts } = JSON.parse(readFileSync(join(repositoryRoot, 'package.json'), 'utf8')) as {
    scripts: Record<string, string>
  }
  const ofClone = ['start', 'test', 'prepare', 'build'].map((name) => scripts[name]!.split(' ').slice(1))
  const run = (needed: number, words: string[]) => {
    writeFileSync(join(directory, 'package.json'), `{ "type": "module", "engines": { "node": ">=${needed}" } }`)
    return spawnSync(process.execPath, words, { cwd: directory, encoding: 'utf8' })
  }
  const major = parseInt(process.versions.node, 10)
  for (const words of [['bin/quorate.js'], ...ofClone]) {
    const { status, stdout, stderr } = run(major + 1, words)
    const error = `quorate needs Node.js ${major + 1} or newer. This is Node.js ${process.versions.node}.\n`
    t.same([status, stdout, stderr], [1, '', error], words.join(' '))
  }
  for (const needed of [major, major - 1])
    t.equal(run(needed, ['-r', './bin/node-version.cjs', '-e', '0']).status, 0, `${needed}`)
})
