// Lists the test files, each with what its opening comment declares (docs/internals/testing.md):
//
//   // Runs: release, alone
//   // Needs: etcd 3.7, go
import { existsSync, readFileSync, readdirSync } from 'node:fs'
import { dirname, join, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { missingTool } from '../tools.mjs'
import { costOf } from './costs.mjs'

export const root = join(dirname(fileURLToPath(import.meta.url)), '../..')

/** Each stage also runs the files of those before it. */
const STAGES = ['quick', 'gate', 'release']
const MARKS = [...STAGES, 'alone', 'computing', 'own process']

/** Directories of test/ whose subdirectories are suites. */
const GROUPS = ['compat', 'ecosystem', 'integration', 'stress']

/**
 * Lists the test files. `name` is the path in the repository. `suite` is `unit` or a directory below test/, `group` is
 * the directory of test/, and `inSuite` is the path from the suite on.
 */
export const testFiles = () =>
  ['src', 'test'].flatMap(filesIn).map((name) => {
    const parts = name.split('/')
    const isUnit = parts[0] === 'src'
    const group = isUnit ? 'unit' : parts[1]
    const rest = parts.slice(GROUPS.includes(group) ? 2 : 1)
    const { marks, needs } = declaredBy(name)
    const usualStage = isUnit ? 'quick' : group === 'stress' ? 'release' : 'gate'
    const stage = STAGES.find((each) => marks.includes(each)) ?? usualStage
    const suite = isUnit ? 'unit' : rest[0]
    return { name, path: join(root, name), group, suite, inSuite: rest.join('/'), stage, marks, needs }
  })

function filesIn(directory) {
  if (!existsSync(join(root, directory))) return []
  return readdirSync(join(root, directory), { recursive: true })
    .filter((name) => name.endsWith('.test.ts'))
    .sort()
    .map((name) => join(directory, name).replaceAll(sep, '/'))
}

function declaredBy(source) {
  const text = readFileSync(join(root, source), 'utf8')
  const listOf = (label) => new RegExp(`^// ${label}: (.*)$`, 'm').exec(text)?.[1].split(', ') ?? []
  const marks = listOf('Runs')
  const unknown = marks.find((mark) => !MARKS.includes(mark))
  if (unknown !== undefined) throw new Error(`${source}: "Runs" takes ${MARKS.join(', ')}, but not ${unknown}`)
  return { marks, needs: listOf('Needs') }
}

export const isAlone = ({ marks }) => marks.includes('alone')
export const isComputing = ({ marks }) => marks.includes('computing')
export const isShared = ({ suite, marks }) => suite === 'unit' && !marks.includes('own process')
/** Unit tests and simulations run the sources. */
export const needsBundle = (file) => file.suite !== 'unit' && !isComputing(file)
export const isQuick = ({ stage }) => stage === 'quick'
export const isInGate = ({ stage }) => stage !== 'release'

function batchOf(file) {
  const parts = file.inSuite.split('/')
  if (isShared(file)) return parts.slice(0, parts[0] === 'core' ? 2 : 1).join('/')
  // The first of these builds the releases for all. Side by side, each would build them.
  return file.suite === 'upgrade' ? 'integration/upgrade' : file.name
}

/**
 * Returns the files in lists that each run one after the other, unit tests in one process. The lists depend on the
 * files alone, so that a test meets the same leftovers of others on every machine. The dearest come first, so that none ends long after the others.
 */
export function batchesOf(files) {
  const secondsOf = (batch) => batch.reduce((sum, file) => sum + costOf(file), 0)
  return [...Map.groupBy(files, batchOf).values()].sort((a, b) => secondsOf(b) - secondsOf(a))
}

/** Returns the reason why no test of a file can run here; undefined when they can. */
export const missingFor = ({ needs }) => needs.map(missingTool).find((reason) => reason !== undefined)
