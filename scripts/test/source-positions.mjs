// Names the sources in the output of a failed file. With --enable-source-maps, each file would read the maps of all its
// modules before it begins.
import { existsSync, readFileSync } from 'node:fs'
import { SourceMap } from 'node:module'
import { dirname, join, relative } from 'node:path'
import { root } from './suites.mjs'

const POSITION = /\b(dist(?:-test)?[\\/][\w.\\/-]+\.js):(\d+):(\d+)/g

/** Replaces each position in a compiled file, such as `dist/a.js:1:2`, by that in its source. */
export function withSourcePositions(output) {
  const maps = new Map()
  return output.replace(POSITION, (position, file, line, column) => {
    const path = join(root, `${file}.map`)
    if (!existsSync(path)) return position
    if (!maps.has(path)) maps.set(path, new SourceMap(JSON.parse(readFileSync(path, 'utf8'))))
    const { originalSource, originalLine, originalColumn } = maps.get(path).findEntry(line - 1, column - 1)
    if (originalSource === undefined) return position
    return `${relative(root, join(dirname(path), originalSource))}:${originalLine + 1}:${originalColumn + 1}`
  })
}
