// Maps the records of record.cjs to lines of src/.
import { existsSync, readFileSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { join, relative, sep } from 'node:path'
import { parse } from 'acorn'
import { root } from '../test/suites.mjs'

/** Length of the end of the function that src/tools/launch/cached-script.ts puts around a script. */
const WRAPPER_END_LENGTH = 2
const COLUMNS = 0x1000

/** Collects the lines that ran. */
export class RanLines {
  /** Line numbers by source file. A file is here once it has been loaded. */
  bySource = new Map()
  /** Points that have not run yet, by script. */
  #scripts = new Map()

  add(record) {
    for (const [path, ranges] of record) {
      if (!this.#scripts.has(path)) this.#scripts.set(path, this.#load(path))
      const script = this.#scripts.get(path)
      if (script.points.length === 0) continue
      // The first range is the whole script. Node.js only appends to a source, but a script of the bundle is wrapped.
      const shift = path.endsWith('.ts') ? 0 : Math.max(0, ranges[1] - script.length - WRAPPER_END_LENGTH)
      const ran = new Uint8Array(ranges[1])
      for (let i = 0; i < ranges.length; i += 3) ran.fill(ranges[i + 2], ranges[i], ranges[i + 1])
      script.points = script.points.filter(({ offset, source, line }) => {
        if (ran[offset + shift] === 1) this.bySource.get(source).add(line)
        return ran[offset + shift] !== 1
      })
    }
  }

  #load(path) {
    const pointsIn = path.endsWith('.ts') ? sourcePoints : existsSync(`${path}.positions`) ? bundledPoints : null
    if (pointsIn === null) return { points: [] }
    const text = readFileSync(path, 'utf8')
    const points = pointsIn(path, text).filter(({ source }) => source.startsWith('src/'))
    for (const { source } of points) if (!this.bySource.has(source)) this.bySource.set(source, new Set())
    return { length: text.length, points }
  }
}

/** Returns the numbers of the lines with code in a file of src/, ascending. */
export function codeLines(source) {
  const path = join(root, source)
  return [...new Set(sourcePoints(path, readFileSync(path, 'utf8')).map(({ line }) => line))]
}

/**
 * Returns the names and keywords of a source, each with its offset and its line. That leaves out types, comments and
 * lone brackets. Imports and bare literals go too, because the bundler drops or joins them.
 */
function sourcePoints(path, text) {
  const source = relative(root, path).replaceAll(sep, '/')
  const tokens = []
  const options = { ecmaVersion: 'latest', sourceType: 'module', locations: true, onToken: tokens }
  const { body } = parse(stripTypeScriptTypes(text), options)
  const links = body.filter(({ type, declaration }) => /^(Import|Export)/.test(type) && !declaration)
  return tokens
    .filter(({ type }) => type.keyword !== undefined || type.label === 'name' || type.label === 'privateId')
    .filter((token) => !links.some(({ start, end }) => start <= token.start && token.start < end))
    .map(({ start, loc }) => ({ offset: start, source, line: loc.start.line }))
}

/** Returns the rows of a bundled file's table. src/tools/launch/source-names.ts has its format. */
function bundledPoints(path, text) {
  const table = readFileSync(`${path}.positions`)
  const rows = table.readUInt32LE(0)
  const sources = JSON.parse(table.toString('utf8', 4 + rows * 8))
  const starts = lineStarts(text)
  return Array.from({ length: rows }, (_, i) => {
    const [position, origin] = [table.readUInt32LE(4 + i * 8), table.readUInt32LE(8 + i * 8)]
    const offset = starts[Math.floor(position / COLUMNS) - 1] + (position % COLUMNS)
    return { offset, source: sources[origin >>> 16], line: origin & 0xffff }
  })
}

const lineStarts = (text) => [0, ...Array.from(text.matchAll(/\n/g), ({ index }) => index + 1)]
