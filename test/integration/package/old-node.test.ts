// Old versions of Node.js must be able to parse the first file that runs, so that it can tell the user.
import { spawnSync } from 'node:child_process'
import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'acorn'
import t from 'tap'
import { repositoryRoot } from '../../support/repository.js'
import { Workbench } from '../../support/workbench.js'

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
  writeFileSync(join(directory, 'package.json'), '{ "type": "module", "engines": { "node": ">=99" } }')
  const commands = [
    ['bin/quorate.js'],
    ...['start', 'test', 'prepare'].map((name) => scripts[name]!.split(' ').slice(1)),
  ]
  for (const words of commands) {
    const { status, stdout, stderr } = spawnSync(process.execPath, words, { cwd: directory, encoding: 'utf8' })
    t.equal(stderr, `quorate needs Node.js 99 or newer. This is Node.js ${process.versions.node}.\n`, words.join(' '))
    t.same([status, stdout], [1, ''])
  }
})
