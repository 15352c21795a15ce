// Finds the one-line mutants of source files, and applies one. A mutant's name is its kind and its place in the
// source, such as `flip:src/core/raft/log.ts:41:9`.
//
// Logging, metrics, assertions and constructors get no mutants.
import { existsSync, readFileSync, readdirSync } from 'node:fs'
import { stripTypeScriptTypes } from 'node:module'
import { join, sep } from 'node:path'
import { parse } from 'acorn'
import { root } from '../test/suites.mjs'

const FOLDERS = ['src/core/', 'src/member/', 'src/storage/wal/']
/** Statements that only report or assert. No guarantee depends on them. */
const REPORTS =
  /^(?:[\w#.?]*(?:logger|metrics|eventHistory|durations|observer)\b|[\w#.?]*\.(?:inc|observe)\(|invariant\(|poison\?|super\()/i
const WITH_CONDITION = ['IfStatement', 'ConditionalExpression', 'WhileStatement', 'DoWhileStatement']

/** Returns the code as Node.js runs it. Blanks replace the types, so all positions are those of the source. */
const codeAt = (path) => stripTypeScriptTypes(readFileSync(path, 'utf8'))

export const isMutable = (source) => source.endsWith('.ts') && !/\.test\.ts$|metrics|\/generated\//.test(source)

/** Returns the files that are mutated for the simulated cluster, sorted. */
export const sources = () =>
  FOLDERS.flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true }).map((name) => folder + name.replaceAll(sep, '/')),
  )
    .filter(isMutable)
    .sort()

/** Returns the mutants of a file, each with its name and its range in the text. */
export function mutantsOf(source) {
  const path = join(root, source)
  const text = codeAt(path)
  const found = new Map()
  const add = (kind, { start, end, loc }) => {
    const { line, column } = loc.start
    const name = `${kind}:${source}:${line}:${column + 1}`
    if (!found.has(name)) found.set(name, { name, kind, source, line, path, start, end, code: text.slice(start, end) })
  }
  const onlyReports = (node) =>
    node.type === 'BlockStatement'
      ? node.body.every(onlyReports)
      : node.type === 'ExpressionStatement' && REPORTS.test(text.slice(node.start, node.end))
  const visit = (node) => {
    if (node.type === 'ExpressionStatement' && onlyReports(node)) return
    if (node.type === 'IfStatement' && [node.consequent, node.alternate ?? node.consequent].every(onlyReports)) return
    if (node.type === 'ExpressionStatement') add('drop', node)
    if (WITH_CONDITION.includes(node.type)) add('flip', node.test)
    // A constructor only stores, and fails at once without a statement.
    if (node.kind === 'constructor') return
    for (const child of Object.values(node).flat()) if (typeof child?.type === 'string') visit(child)
  }
  visit(parse(text, { ecmaVersion: 'latest', sourceType: 'module', locations: true }))
  return [...found.values()]
}

/** Returns undefined if there is no such mutant. */
export function findMutant(name) {
  const source = name.split(':')[1] ?? ''
  if (!source.endsWith('.ts') || !existsSync(join(root, source))) return undefined
  return mutantsOf(source).find((each) => each.name === name)
}

/** Returns a file's code with its mutants. Each acts while `globalThis.isMutated(id)` returns true. */
export function mutatedText(path, mutants) {
  // Insertions, because one mutant may lie within another.
  const insertions = mutants.flatMap(({ id, kind, start, end }) => {
    const isOn = `globalThis.isMutated(${id})`
    const [before, after] = kind === 'drop' ? [`{ if (!${isOn}) { `, ' } }'] : [`${isOn} !== Boolean(`, ')']
    return [
      { at: start, other: end, text: before },
      { at: end, other: start, text: after },
    ]
  })
  return insertions
    .sort((a, b) => b.at - a.at || a.other - b.other)
    .reduce((whole, { at, text }) => whole.slice(0, at) + text + whole.slice(at), codeAt(path))
}
