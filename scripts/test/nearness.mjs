// Orders the test files by their nearness to a source file, before any of them has run.
import { posix } from 'node:path'
import { loadedBy, textOf } from './imports.mjs'
import { isComputing, isInGate, testFiles } from './suites.mjs'

/** Suites that test the bundle or other releases, which have no mutants. */
const OF_BUNDLES = ['embed', 'package', 'ui', 'upgrade']
/** Searches that run most lines of some directories. */
const SEARCHES = [
  // It reports only at its end, which all seeds would not reach in time.
  { test: 'sim/raft-seeds-1.test.ts', covers: /^src\/core\/raft\//, env: { SEEDS: '120' } },
  { test: 'sim/server.test.ts', covers: /^src\/(?:api|core|member|net|server|storage)\// },
]

const searchOf = (file) => SEARCHES.find(({ test }) => test === file.inSuite)

/** Returns all test files, with the fields of `SEARCHES`. */
export const allTests = () => testFiles().map((file) => ({ ...file, ...searchOf(file) }))

/** Returns the files that may run `source`: its `own` test, those `beside` it and the `others`, the likeliest first. */
export function testsNear(source, files) {
  const exported = [...textOf(source).matchAll(/^export (?:async )?\w+\*? (\w+)/gm)].map(([, name]) => name)
  const mention = new RegExp(`\\b(?:${[posix.basename(source, '.ts'), ...exported].join('|')})\\b`)
  const wordsOf = (name) => new Set(name.split(/s?[/.-]/))
  const words = [...wordsOf(source)]
  const scoreOf = (file) =>
    (searchOf(file)?.covers.test(source) ? 5 : 0) +
    (mention.test(textOf(file.name)) ? 3 : 0) +
    words.filter((word) => wordsOf(file.inSuite).has(word)).length +
    2 / (loadedBy(file.name).get(source) ?? Infinity)
  const startsServers = (file) => file.group !== 'unit' && !isComputing(file)
  const ordered = files
    .filter((file) => ['unit', 'sim', 'crash', 'integration'].includes(file.group) && !OF_BUNDLES.includes(file.suite))
    .filter(
      (file) => isInGate(file) && file.needs.length === 0 && (startsServers(file) || loadedBy(file.name).has(source)),
    )
    .map((file) => ({ file, score: scoreOf(file) }))
    .sort((a, b) => b.score - a.score)
    .map(({ file }) => file)
  const own = ordered.filter((file) => file.name === source.replace(/ts$/, 'test.ts'))
  const isBeside = (file) => posix.dirname(file.name) === posix.dirname(source)
  return { own, beside: ordered.filter(isBeside), others: ordered.filter((file) => !isBeside(file)) }
}
