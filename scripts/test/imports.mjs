// The graph of imports among the files of src/ and test/, as Node.js loads them. Paths start at the repository's root.
import { existsSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { root } from './suites.mjs'

/** Imports of types are left out: they load nothing. `new URL` names the programs of threads and child processes. */
const IMPORT =
  /(?:^(?:import|export) (?!type )(?:[^'=]*? from )?|\bimport\(|\bnew URL\()'((?:\.\.?|#src|#support)\/[^']+\.ts)'/gm

const [texts, direct, all] = [new Map(), new Map(), new Map()]

export const textOf = (name) =>
  texts.getOrInsertComputed(name, () => (existsSync(join(root, name)) ? readFileSync(join(root, name), 'utf8') : ''))

export const importsOf = (name) =>
  direct.getOrInsertComputed(name, () =>
    Array.from(textOf(name).matchAll(IMPORT), ([, path]) =>
      path.startsWith('#')
        ? path.replace('#src', 'src').replace('#support', 'test/support/unit')
        : posix.join(posix.dirname(name), path),
    ),
  )

/** Returns the files that `name` loads, each with the length of the shortest chain of imports. */
export const loadedBy = (name) =>
  all.getOrInsertComputed(name, () => {
    const distances = new Map([[name, 0]])
    for (const [from, distance] of distances) for (const to of importsOf(from)) distances.getOrInsert(to, distance + 1)
    return distances
  })
