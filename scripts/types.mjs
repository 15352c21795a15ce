// Checks the types of src/ and test/. Node.js and the bundler only strip them.
import { spawnSync } from 'node:child_process'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { root } from './test/suites.mjs'

// The native compiler. `typescript` beside it has the API that the bundle's declarations and some tests need.
const tsc = join(dirname(createRequire(import.meta.url).resolve('typescript-native/package.json')), 'bin/tsc')
// The status page has the globals of a browser.
const { status } = spawnSync(process.execPath, [tsc, '-b', '.', 'src/api/ui'], { cwd: root, stdio: 'inherit' })
process.exit(status ?? 1)
