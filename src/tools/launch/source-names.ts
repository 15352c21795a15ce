// Makes stack traces, and the `caller` of every log line, name files and lines of the sources instead of the bundle.
// Source maps would have to be parsed for the first log line of a start; instead the build writes a table beside each
// file, which is searched in place.
//
//   FILE.js.positions   u32 rows
//                       rows * (u32 line << 12 | column in FILE.js, u32 source << 16 | line in the source), ascending
//                       JSON: the names of the sources
//
// A row is valid up to the next one. Lines count from 1; columns from 0, and 4095 stands for all later ones.

import { readFileSync } from 'node:fs'
import { isAbsolute } from 'node:path'
import { fileURLToPath } from 'node:url'
import { embeddedFiles } from '../../base/index.ts'

const COLUMN_BITS = 12
const COLUMN_MAX = (1 << COLUMN_BITS) - 1
const HEADER_BYTES = 4
const ROW_BYTES = 8

/** Makes all stack traces show source positions, for frames in files that have a `.positions` table. */
export const nameSources = (): void => {
  const findSource = sourceFinder()
  const nameOf = (text: string, frame: NodeJS.CallSite): string => {
    const [file, line, column] = [frame.getFileName(), frame.getLineNumber(), frame.getColumnNumber()]
    if (!file || line === null || column === null) return text
    const source = findSource(file, line, column - 1)
    return source === undefined ? text : text.replace(`${file}:${line}:${column}`, source)
  }
  Error.prepareStackTrace = (error, frames) =>
    [headOf(error), ...frames.map(String).map((text, i) => nameOf(text, frames[i]!))].join('\n    at ')
}

/** Returns a function that maps a position in a bundled file to `file:line` in the sources. It caches the tables. */
export const sourceFinder = (): ((file: string, line: number, column: number) => string | undefined) => {
  const tables = new Map<string, PositionTable | undefined>()
  return (file, line, column) => tables.getOrInsertComputed(file, openTable)?.find(line, column)
}

/** Returns the first line of a stack trace, in V8's format. */
const headOf = (error: unknown): string => {
  try {
    return String(error)
  } catch {
    return '<error>'
  }
}

/** Reads the position table of `file`, which is the URL of a module or the path of a CommonJS file. */
const openTable = (file: string): PositionTable | undefined => {
  if (!file.startsWith('file:') && !isAbsolute(file)) return undefined
  try {
    const path = `${file.startsWith('file:') ? fileURLToPath(file) : file}.positions`
    return new PositionTable(embeddedFiles()?.get(path) ?? readFileSync(path))
  } catch {
    // Not a file of the bundle.
    return undefined
  }
}

export class PositionTable {
  readonly #bytes: Buffer
  readonly #rows: number
  readonly #sources: readonly string[]

  /** `bytes` is the content of a `.positions` file. It is not copied, and must not change. */
  constructor(bytes: Buffer) {
    this.#bytes = bytes
    this.#rows = bytes.readUInt32LE(0)
    this.#sources = JSON.parse(bytes.toString('utf8', HEADER_BYTES + this.#rows * ROW_BYTES)) as string[]
  }

  /** Returns `file:line` of the source; undefined for the bundler's own code. */
  find(line: number, column: number): string | undefined {
    const wanted = line * (COLUMN_MAX + 1) + Math.min(column, COLUMN_MAX)
    let [low, high] = [0, this.#rows]
    // Invariant: rows below `low` begin at or before `wanted`, those from `high` on after it.
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#bytes.readUInt32LE(HEADER_BYTES + middle * ROW_BYTES) <= wanted) low = middle + 1
      else high = middle
    }
    if (low === 0) return undefined
    const origin = this.#bytes.readUInt32LE(HEADER_BYTES + (low - 1) * ROW_BYTES + 4)
    return `${this.#sources[origin >>> 16]}:${origin & 0xffff}`
  }
}
