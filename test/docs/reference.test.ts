// Checks that the reference pages are complete: they name all that the packages export, and all metrics of our own.
//
// Runs: quick
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { repositoryRoot } from '../support/repository.ts'
import { slashed } from '#support/host/platform.ts'

const read = (path: string): string => readFileSync(join(repositoryRoot, path), 'utf8')
const filesBelow = (directory: string): string[] =>
  (readdirSync(join(repositoryRoot, directory), { recursive: true }) as string[])
    .map(slashed)
    .map((name) => `${directory}/${name}`)
const matches = (text: string, pattern: RegExp): string[] => [...text.matchAll(pattern)].map(([, found = '']) => found)
const wordsInCode = (markdown: string): string[] =>
  matches(markdown, /`([^`]+)`/g)
    .join(' ')
    .split(/\W+/)

/** The declarations that the package ships. Options that mirror flags are in docs/reference/flags.md. */
const declarations = filesBelow('bundle/types')
  .filter((path) => path.endsWith('.d.ts') && !path.includes('flag-options'))
  .map(read)
  .join('\n')
  .replace(/\/\*[^]*?\*\//g, '')

t.test('docs/reference/client-api.md has every exported name, and every method and field in its section', async (t) => {
  const page = read('docs/reference/client-api.md')
  const exported = matches(declarations, /^export (?:declare )?(?:function|class|interface|type|const) (\w+)/gm)
  t.ok(
    ['connect', 'startEtcd', 'EtcdClient', 'EtcdError'].every((name) => exported.includes(name)),
    'found the exports',
  )
  const words = wordsInCode(page)
  t.same(
    exported.filter((name) => !words.includes(name)),
    [],
  )

  const sections = page.split(/^#+ /m).map(wordsInCode)
  const types = [...declarations.matchAll(/^export (?:declare class|interface) (\w+).*\n([^]*?)^\}/gm)]
  const incomplete = types.flatMap(([, name = '', body = '']) => {
    const members = matches(body, /^ {4}(?:readonly )?(\w+)[?:(< ]/gm).filter((member) => member !== 'constructor')
    t.ok(members.length > 0, `found the members of ${name}`)
    return sections.some((section) => [name, ...members].every((word) => section.includes(word))) ? [] : [name]
  })
  t.same(incomplete, [])
})

t.test('docs/reference/metrics.md has every metric of our own', async (t) => {
  const sources = filesBelow('src').filter((path) => path.endsWith('.ts') && !path.endsWith('.test.ts'))
  const names = sources.flatMap((path) => matches(read(path), /(?<!Buffer\.from\()'(quorate_\w+)'/g))
  t.ok(names.length > 20, 'found the metrics')
  const words = wordsInCode(read('docs/reference/metrics.md'))
  t.same(
    names.filter((name) => !words.includes(name)),
    [],
  )
})
