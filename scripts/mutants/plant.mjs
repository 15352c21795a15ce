// Plants a mutant in a copy of the build. A loader hook would do without the copy, but then every `import()` of a server
// waits for the hook's thread, in real time, and a seed no longer repeats its run.
import { cpSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'
import { root } from '../test/suites.mjs'
import { mutatedText } from './sites.mjs'

/** Returns the root of a copy of the build that lasts as long as this process. */
export function copyBuild() {
  const copy = mkdtempSync(join(tmpdir(), 'quorate-mutant-'))
  process.on('exit', () => rmSync(copy, { recursive: true, force: true }))
  const filter = (path) => !/\.(?:map|d\.ts|test\.js)$/.test(path)
  for (const name of ['package.json', 'dist', 'dist-test/test'])
    cpSync(join(root, name), join(copy, name), { recursive: true, filter })
  symlinkSync(join(root, 'node_modules'), join(copy, 'node_modules'), 'junction')
  return copy
}

/** Changes the mutant's file in `copy`. Returns the function that restores it. */
export function plant(mutant, copy) {
  const path = join(copy, relative(root, mutant.path))
  writeFileSync(path, mutatedText(mutant))
  return () => cpSync(mutant.path, path)
}

/** Call it before a planted mutant is imported. Returns its switch, and whether it has run. */
export function switchOn() {
  const state = { isOn: true, hasRun: false }
  globalThis.isMutated = () => {
    state.hasRun = true
    return state.isOn
  }
  return state
}
