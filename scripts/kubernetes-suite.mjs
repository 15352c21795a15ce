// Runs Kubernetes' etcd tests against this program: storage, watch cache, compaction, leases, TLS. They come from Go's
// module proxy.
//
//   node scripts/kubernetes-suite.mjs                 all of them, five minutes
//   node scripts/kubernetes-suite.mjs TestWatch       only tests whose names match the expression
//   --etcd PATH     another server, for example real etcd
//
// Needs Go and a build. The last line is "N passed, N failed, N skipped".
import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { copyModule, run } from './go-modules.mjs'

const VERSION = 'v0.37.2'
const PACKAGES = [
  'pkg/storage/etcd3',
  'pkg/storage/storagebackend/factory',
  'pkg/storage/cacher',
  'pkg/registry/generic/registry',
  'pkg/reconcilers',
]
const LIMIT = '15m'
const OUTPUT_BYTES_MAX = 1e9
const FAILURE_LINES = 40

const scripts = dirname(fileURLToPath(import.meta.url))
const directory = join(scripts, '../.reference/kubernetes-suite')
const module = join(directory, 'apiserver')
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { etcd: { type: 'string', default: join(scripts, '../bin/quorate.js') } },
})

const programOf = (path) => join(directory, `${basename(path)}.test`)
if (!existsSync(join(directory, 'ready'))) fetchSuite()
const counts = { PASS: 0, FAIL: 0, SKIP: 0 }
const env = { ...process.env, ETCD_PROGRAM: resolve(values.etcd) }
for (const path of PACKAGES) {
  const args = ['-test.v', '-test.parallel=2', `-test.timeout=${LIMIT}`, `-test.run=${positionals.join('|')}`]
  const options = { cwd: join(module, path), env, encoding: 'utf8', maxBuffer: OUTPUT_BYTES_MAX }
  const { status, stdout: output } = spawnSync(programOf(path), args, options)
  const results = [...output.matchAll(/^ *--- (PASS|FAIL|SKIP): (\S+)/gm)]
  for (const [, result, name] of results) {
    counts[result]++
    if (result !== 'PASS') console.log(`${result} ${path} ${name}`)
  }
  console.log(`${path}: ${results.length} tests`)
  if (status === 0) continue
  // A test binary that crashed names no test.
  if (!results.some(([, result]) => result === 'FAIL')) counts.FAIL++
  console.log(output.split('\n').slice(-FAILURE_LINES).join('\n'))
}
console.log(`${counts.PASS} passed, ${counts.FAIL} failed, ${counts.SKIP} skipped`)
process.exitCode = counts.FAIL === 0 && counts.PASS > 0 ? 0 : 1

/** Builds the tests once. */
function fetchSuite() {
  rmSync(directory, { recursive: true, force: true })
  mkdirSync(directory, { recursive: true })
  console.log(`fetching and building the tests of k8s.io/apiserver ${VERSION}`)
  copyModule('k8s.io/apiserver', VERSION, module, directory)
  cpSync(join(scripts, 'kubernetes-suite/test_server.go'), join(module, 'pkg/storage/etcd3/testserver/test_server.go'))
  for (const path of PACKAGES) run('go', ['test', '-c', '-o', programOf(path), `./${path}`], module)
  writeFileSync(join(directory, 'ready'), '')
}
