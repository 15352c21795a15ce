// Shows that a change of src/ touches only comments and layout, so that a reviewer need not look for code in it.
//
//   node scripts/same-code.mjs            compares the working tree with HEAD
//   node scripts/same-code.mjs COMMIT...  compares each commit with its parent
//
// It compares what the compiler reads: the syntax tree of each file, with its types. The exit code is 1 if one differs.
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import ts from 'typescript'

const git = (...args) => execFileSync('git', args, { encoding: 'utf8', maxBuffer: Infinity })
process.chdir(git('rev-parse', '--show-toplevel').trim())

/** Comments that the compiler or the bundler obeys, and that therefore count as code. */
const DIRECTIVES = /^#!.*|^\/\/\/ <.*|@ts-[\w-]+|@internal|[@#]__\w+__/gm

/** Writes out the tree below `node`. Commas and a union's bars are left out, since the formatter adds some to wrap. */
function treeOf(node) {
  if (ts.isJSDoc(node)) return ''
  if (ts.isToken(node)) return JSON.stringify(node.getText())
  const isSeparator = ({ kind }) =>
    node.kind === ts.SyntaxKind.SyntaxList && (kind === ts.SyntaxKind.CommaToken || kind === ts.SyntaxKind.BarToken)
  const children = node.getChildren().filter((child) => !isSeparator(child))
  return `${node.kind}(${children.map(treeOf).join('')})`
}

function codeOf(path, text) {
  if (!path.endsWith('.ts')) return text
  return treeOf(ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true)) + String(text.match(DIRECTIVES))
}

/** Compares two commits, or one with the working tree. */
function compare(...commits) {
  const [before, after] = commits
  const changes = git('diff', '--name-status', '--no-renames', ...commits, '--', 'src').match(/.+/g) ?? []
  const codeAt = (commit, path) => codeOf(path, commit ? git('show', `${commit}:${path}`) : readFileSync(path, 'utf8'))
  const different = changes
    .map((line) => line.split('\t'))
    .filter(([status, path]) => status !== 'M' || codeAt(before, path) !== codeAt(after, path))
  for (const [, path] of different) console.log(`the code differs: ${path}`)
  console.log(`${after ?? 'working tree'}: ${changes.length} files changed, ${different.length} in their code`)
  if (different.length > 0) process.exitCode = 1
}

const commits = process.argv.slice(2)
if (commits.length === 0) compare('HEAD')
for (const commit of commits) compare(`${commit}^`, commit)
