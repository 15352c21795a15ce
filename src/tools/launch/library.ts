// Loads the package for programs. Compiling it takes most of the time until `startEtcd` resolves, so the compiled code
// is cached.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { runInThisContext } from 'node:vm'
import { type Exports as Library, loadScript } from './cached-script.js'
import { platformProblem } from './platforms.js'

type Start = (...options: readonly unknown[]) => Promise<unknown>

/** Delay between a server's start and saving the code cache, so that the cache includes the code of the first calls. */
const KEEP_AFTER_MS = 50

/**
 * `directory` is that of the bundle. `plainly` loads the same file through Node.js: under test runners, and in programs
 * bundled into one file with it.
 * @throws Error with advice if the native packages have no build for this platform
 */
export const loadLibrary = (
  directory: string,
  plainly: () => Library,
  env: NodeJS.ProcessEnv = process.env,
): Library => {
  try {
    const path = join(directory, 'library.cjs')
    if (!isOwnRealm() || !existsSync(path)) return plainly()
    // Compiling every function would delay the first start, often the only one, and change a flag of the host's V8.
    const { exports, keep } = loadScript(path, 'used', env)
    return keep === undefined ? exports : keeping(exports, keep)
  } catch (error) {
    const problem = platformProblem(error)
    throw problem === undefined ? error : new Error(problem, { cause: error })
  }
}

/** Test runners load each file in a realm of its own, with other classes than a script would see. */
const isOwnRealm = (): boolean => runInThisContext('Object') === Object

/** Calls `keep` once, soon after the first server has started. */
const keeping = (library: Library, keep: () => void): Library => {
  let isKept = false
  const starting =
    (start: Start): Start =>
    async (...options) => {
      const started = await start(...options)
      if (!isKept) setTimeout(keep, KEEP_AFTER_MS).unref()
      isKept = true
      return started
    }
  const starts = Object.entries(library).filter(([name]) => name.startsWith('start'))
  return { ...library, ...Object.fromEntries(starts.map(([name, start]) => [name, starting(start as Start)])) }
}
