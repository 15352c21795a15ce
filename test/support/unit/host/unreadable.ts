// Files that cannot be opened, also by root, from whom no mode hides a file.

import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'

/** Runs `run` while every blocking open of `path` fails with EACCES. The file itself does not change. */
export function whileUnreadable<T>(path: string, run: () => T): T {
  const { openSync, readFileSync } = fs
  const refusing =
    <Rest extends unknown[], Result>(real: (file: fs.PathLike, ...rest: Rest) => Result) =>
    (file: fs.PathLike, ...rest: Rest): Result => {
      if (file !== path) return real(file, ...rest)
      throw Object.assign(new Error(`EACCES: permission denied, open '${path}'`), { code: 'EACCES', syscall: 'open' })
    }
  Object.assign(fs, { openSync: refusing(openSync), readFileSync: refusing(readFileSync) })
  syncBuiltinESMExports()
  try {
    return run()
  } finally {
    Object.assign(fs, { openSync, readFileSync })
    syncBuiltinESMExports()
  }
}
