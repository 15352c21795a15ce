// Declarations of the library: those of one file and of all files that it refers to.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import ts from 'typescript'

const IMPORT = /from '(\.{1,2}\/[^']+)\.ts'/g

/**
 * Returns `{ file.d.ts: text }` for the files below `directory`.
 * @throws when a declaration cannot be derived from its file alone
 */
export function typesOf(directory, entry) {
  const files = new Map()
  const queue = [entry]
  for (const path of queue) {
    const { outputText, diagnostics = [] } = ts.transpileDeclaration(readFileSync(join(directory, path), 'utf8'), {
      fileName: path,
      reportDiagnostics: true,
      compilerOptions: { target: ts.ScriptTarget.ES2023, module: ts.ModuleKind.NodeNext, strict: true },
    })
    if (diagnostics.length > 0) throw new Error(`${path}: ${ts.flattenDiagnosticMessageText(diagnostics[0].messageText, ' ')}`)
    files.set(path.replace(/\.ts$/, '.d.ts'), outputText.replaceAll(IMPORT, "from '$1.js'"))
    for (const [, name] of outputText.matchAll(IMPORT)) {
      const next = join(path, '..', `${name}.ts`)
      if (!queue.includes(next)) queue.push(next)
    }
  }
  return files
}
