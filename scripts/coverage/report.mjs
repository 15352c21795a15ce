// Prints the lines of src/ that did not run.
import { readdirSync } from 'node:fs'
import { join, sep } from 'node:path'
import { root } from '../test/suites.mjs'
import { codeLines } from './lines.mjs'

const LARGEST_GAPS = 20
const TEST_CODE = /\.test\.ts$|\.d\.ts$/
/** Folders that get one line each, outside of the total. */
const APART = {
  'src/proto/generated/': 'generated',
  'src/api/ui/': 'the status page; browsers are not measured',
}

const allSources = () =>
  readdirSync(join(root, 'src'), { recursive: true })
    .map((name) => `src/${name.replaceAll(sep, '/')}`)
    .filter((source) => source.endsWith('.ts') && !TEST_CODE.test(source))
    .sort()

/** `ranBySource` has the numbers of the lines that ran, for each file that was loaded. */
export function printReport(ranBySource, sources = allSources()) {
  const all = sources.map((source) => fileOf(source, ranBySource.get(source)))
  const files = all.filter(({ source }) => !Object.keys(APART).some((folder) => source.startsWith(folder)))
  const withGaps = files.filter(({ missed }) => missed > 0).sort((a, b) => b.missed - a.missed)
  const loaded = withGaps.filter(({ isLoaded }) => isLoaded)
  const gaps = loaded.flatMap(({ source, gaps }) => gaps.map((lines) => ({ source, lines })))

  printTable(
    'Lines that no test ran',
    loaded.map(({ source, missed, gaps }) => [missed, `${source}: ${gaps.map(rangeOf).join(', ')}`]),
  )
  printTable(
    'Files that no test loaded',
    withGaps.filter(({ isLoaded }) => !isLoaded).map(({ source, missed }) => [missed, source]),
  )
  printTable(
    'Largest gaps',
    gaps
      .sort((a, b) => b.lines.length - a.lines.length)
      .slice(0, LARGEST_GAPS)
      .map(({ source, lines }) => [lines.length, `${source}:${rangeOf(lines)}`]),
  )
  console.log()
  for (const [folder, reason] of Object.entries(APART)) {
    const inside = all.filter(({ source }) => source.startsWith(folder))
    if (inside.length > 0) console.log(`Not in the total: ${folder} (${reason}): ${totalOf(inside)}`)
  }
  console.log(`Total: ${totalOf(files)}`)
}

/** A gap is a run of lines with code, none of which ran. */
function fileOf(source, ran) {
  const lines = codeLines(source)
  const gaps = []
  for (const [i, line] of lines.entries()) {
    if (ran?.has(line)) continue
    if (i > 0 && gaps.at(-1)?.at(-1) === lines[i - 1]) gaps.at(-1).push(line)
    else gaps.push([line])
  }
  return { source, isLoaded: ran !== undefined, size: lines.length, missed: gaps.flat().length, gaps }
}

const rangeOf = (lines) => (lines.length === 1 ? `${lines[0]}` : `${lines[0]}-${lines.at(-1)}`)

function printTable(title, rows) {
  if (rows.length > 0) console.log(`\n${title}:`)
  for (const [count, text] of rows) console.log(`${String(count).padStart(5)}  ${text}`)
}

function totalOf(files) {
  const sum = (field) => files.reduce((total, file) => total + file[field], 0)
  const [size, ran] = [sum('size'), sum('size') - sum('missed')]
  return `${ran} of ${size} lines ran (${(Math.floor((ran / size) * 1000) / 10).toFixed(1)} %)`
}
