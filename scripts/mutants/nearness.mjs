// Orders the test files by their nearness to a source file, before any of them has run.
import { existsSync, readFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { isComputing, isInGate, root, testFiles } from '../test/suites.mjs'
import { compiledPath } from './sites.mjs'

const IMPORT = /(?:\bfrom |\bimport\(|\bnew URL\()['"]((?:\.\.?|#src|#support)\/[^'"]+\.js)['"]/g
/** Suites that test the bundle or other releases, which have no mutants. */
const OF_BUNDLES = ['embed', 'package', 'ui', 'upgrade']
/** Searches that run most lines of some directories. */
const SEARCHES = [
  // It reports only at its end, which all seeds would not reach in time.
  { test: 'sim/raft-seeds-1.test.js', covers: /^src\/core\/raft\//, env: { SEEDS: '120' } },
  { test: 'sim/server.test.js', covers: /^src\/(?:api|core|member|net|server|storage)\// },
]

/** Returns all test files, with the fields of `SEARCHES`. */
export const allTests = () =>
  testFiles().map((file) => ({ ...file, ...SEARCHES.find(({ test }) => test === file.inSuite) }))

/** Returns the files that may run `source`: its `own` test, those `beside` it and the `others`, the likeliest first. */
export function testsNear(source, files) {
  const path = compiledPath(source)
  const exported = [...moduleAt(path).text.matchAll(/^export (?:async )?\w+\*? (\w+)/gm)].map(([, name]) => name)
  const mention = new RegExp(`\\b(?:${[basename(source, '.ts'), ...exported].join('|')})\\b`)
  const wordsOf = (name) => new Set(name.split(/s?[/.-]/))
  const words = [...wordsOf(source)]
  const scoreOf = (file) =>
    (file.covers?.test(source) ? 5 : 0) +
    (mention.test(moduleAt(file.path).text) ? 3 : 0) +
    words.filter((word) => wordsOf(file.inSuite).has(word)).length +
    2 / (importsOf(file.path).get(path) ?? Infinity)
  const startsServers = (file) => file.group !== 'unit' && !isComputing(file)
  const ordered = files
    .filter((file) => ['unit', 'sim', 'crash', 'integration'].includes(file.group) && !OF_BUNDLES.includes(file.suite))
    .filter(
      (file) => isInGate(file) && file.needs.length === 0 && (startsServers(file) || importsOf(file.path).has(path)),
    )
    .map((file) => ({ file, score: scoreOf(file) }))
    .sort((a, b) => b.score - a.score)
    .map(({ file }) => file)
  const own = ordered.filter((file) => file.path === path.replace(/js$/, 'test.js'))
  const isBeside = (file) => dirname(file.path) === dirname(path)
  return { own, beside: ordered.filter(isBeside), others: ordered.filter((file) => !isBeside(file)) }
}

/** Returns the modules that a file loads, each with the length of the shortest chain of imports. */
const importsOf = cached((path) => {
  const distances = new Map([[path, 0]])
  for (const [from, distance] of distances)
    for (const to of moduleAt(from).imports) if (!distances.has(to)) distances.set(to, distance + 1)
  return distances
})

const moduleAt = cached((path) => {
  const text = existsSync(path) ? readFileSync(path, 'utf8') : ''
  const imports = [...text.matchAll(IMPORT)].map(([, name]) =>
    name.startsWith('#')
      ? join(root, name.replace('#src', 'dist').replace('#support', 'dist-test/test/support/unit'))
      : join(dirname(path), name),
  )
  return { text, imports }
})

function cached(compute) {
  const results = new Map()
  return (key) => results.get(key) ?? results.set(key, compute(key)).get(key)
}
