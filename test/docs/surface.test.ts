// Released means kept: surface/names.txt lists every name that programs, dashboards and deployments can rely on, and
// the product must have each of them. `npm run generate` adds new names, and never removes one.
//
// Runs: quick
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { repositoryRoot } from '../support/repository.js'
import { Workbench } from '../support/workbench.js'
import { namesInFiles } from './surface/files.js'
import { namesOfPrograms } from './surface/programs.js'
import { Source } from './surface/source.js'
import { lacks } from '#support/host/platform.js'

const PATH = join(repositoryRoot, 'test/docs/surface/names.txt')

const recordedNames = (): string[] => readFileSync(PATH, 'utf8').split('\n').filter(Boolean)
const sorted = (names: readonly string[]): string[] => [...new Set(names)].sort()
const without = (names: readonly string[], others: readonly string[]): string[] => {
  const known = new Set(others)
  return names.filter((name) => !known.has(name))
}

const source = new Source()
const names = sorted([
  ...namesInFiles(),
  ...source.names(),
  ...(lacks.fetch === false ? await namesOfPrograms(new Workbench(t), source.paths()) : []),
])
if (process.env['GENERATE'] === '1') writeFileSync(PATH, `${sorted([...recordedNames(), ...names]).join('\n')}\n`)
const recorded = recordedNames()

t.test('no name has disappeared: keep the old one beside a new one', { skip: lacks.fetch }, async (t) => {
  t.strictSame(without(recorded, names), [])
})

t.test('every name is recorded, in order: npm run generate does that', async (t) => {
  t.strictSame(without(names, recorded), [])
  t.ok(recorded.join('\n') === sorted(recorded).join('\n'), 'sorted')
})
