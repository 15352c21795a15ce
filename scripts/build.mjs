// Type-checks and compiles src/ to dist/ and test/ to dist-test/, and bundles the program into bundle/. Unit
// tests run from dist/; tests that start a server run the bundle, or the executable that is made of it.
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = join(dirname(fileURLToPath(import.meta.url)), '..')
// The native compiler; `typescript` beside it is the one that eslint's rules are written for.
const tsc = join(dirname(createRequire(import.meta.url).resolve('typescript-native/package.json')), 'bin/tsc')
const run = (...args) => spawnSync(process.execPath, args, { cwd: root, stdio: 'inherit' }).status ?? 1
// This project refers to all others: the product, the status page, the unit tests and their support.
const status = run(tsc, '-b', 'test/tsconfig.json')
removeStale(join(root, 'dist'), join(root, 'src'))
removeStale(join(root, 'dist-test/test'), join(root, 'test'))
process.exit(status === 0 ? run(join(root, 'scripts/bundle.mjs')) : status)

/** tsc leaves the output of deleted sources behind, and the test runner would run it. */
function removeStale(output, source) {
  if (!existsSync(output)) return
  for (const name of readdirSync(output, { recursive: true })) {
    const stem = /^(.*)\.(js|js\.map|d\.ts)$/.exec(name)?.[1]
    if (stem !== undefined && !existsSync(join(source, `${stem}.ts`))) rmSync(join(output, name))
  }
}
