// Test files and their properties for the test command.
import { existsSync, readdirSync } from 'node:fs'
import { dirname, join, relative, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { missingTool } from '../tools.mjs'

export const root = join(dirname(fileURLToPath(import.meta.url)), '../..')

/** Programs that all tests of these files need; suites end with a slash. Single tests use `missing` instead. */
const NEEDS = {
  'bench/': ['etcd 3.7', 'etcdctl 3.7', 'etcdutl 3.7', 'go', 'openssl'],
  'clients/own-etcdctl': ['etcd 3.7', 'etcdctl 3.7', 'etcdutl 3.7'],
  'conformance/': ['etcd 3.7', 'etcdctl 3.7', 'etcdutl 3.7'],
  'containers/': ['container engine', 'etcdctl'],
  'cluster/discovery': ['etcd', 'etcdctl'],
  'cluster/lost-majority': ['etcd', 'etcdctl', 'etcdutl'],
  'cluster/refusals': ['etcd', 'etcdctl'],
  'cluster/session': ['etcd', 'etcdctl'],
  'cluster/starts': ['etcd', 'etcdctl'],
  'differential/': ['etcd 3.7'],
  'executable/': ['bare system', 'qemu', 'readelf', 'etcd 3.7', 'etcdctl 3.7', 'etcdutl 3.7', 'openssl'],
  'hosts/': ['debian machine', 'etcd 3.7', 'etcdctl 3.7'],
  'http2/': ['h2spec'],
  'kubernetes/api-server': ['kube-apiserver', 'etcdctl'],
  'kubernetes/chart-': ['kube-apiserver', 'helm'],
  'kubernetes/objects': ['kube-apiserver', 'kube-controller-manager', 'kubectl', 'openssl'],
  'kubernetes-node/': ['kubernetes node', 'helm', 'moto_server', 'etcdctl 3.7', 'openssl'],
  'monitoring/alerts': ['promtool', 'helm'],
  'monitoring/': ['prometheus', 'mixin'],
  'patroni/': ['patroni', 'initdb'],
  'publishing/': ['container engine', 'docker-buildx', 'docker-registry', 'helm', 'etcdctl', 'openssl'],
  'windows/': ['wine for node', 'git'],
}
/** Files that measure time or need the whole machine run alone. */
const ALONE = ['floods/', 'kubernetes/', 'kubernetes-node/', 'load/', 'patroni/', 'windows/']
/** Files that take a minute or more start first, so that none is left for the end. */
const LONG = [
  'bench/',
  'containers/',
  'executable/',
  'hosts/',
  'publishing/',
  'sim/',
  'crash/kill',
  'crash/start-crash',
  'differential/differential',
  'cluster/refusals',
  'cluster/session',
  'cluster/own-cluster',
  'crash/self-healing',
  'conformance/etcdctl',
  'snapshot/save-restore',
  'chaos/chaos',
  'cluster/catch-up',
  'crash/disk-errors',
  'upgrade/',
]
/** Files that start no server and never wait in real time. Their verdict is the same however slowly they run. */
const COMPUTING = [
  'architecture/',
  'crash/first-state-crash',
  'crash/forced-cluster-crash',
  'crash/full-disk-crash',
  'crash/import-crash',
  'crash/kept-database',
  'crash/known-cluster',
  'crash/log-move-crash',
  'crash/replace-file-crash',
  'crash/restore-crash',
  'crash/snapshot-crash',
  'crash/space',
  'crash/start-crash',
  'crash/stopped-store-crash',
  'crash/two-programs-crash',
  'crash/value-files-crash',
  'crash/wal-corruption',
  'crash/wal-crash',
  'sim/',
]
/** Unit tests that cannot share a process, with the reason. */
const OWN_PROCESS = {
  'core/mvcc/index-size': 'measures the heap',
  'net/grpc/server-fuzz': 'measures the heap',
}
/** Unit tests that `npm test` leaves to the rest of the gate, which has the programs that they need. */
const NOT_QUICK = ['server/config/load-config-reference']
/** Files of test/ that `npm test` runs beside the unit tests: they take seconds and need no other program. */
const SMOKE = [
  'architecture/imports',
  'chaos/check/',
  'deploy/deploy',
  'docs/coverage',
  'docs/links',
  'docs/reference',
  'docs/surface',
  'smoke/',
  'support/ledger',
  'support/tap-results',
  'support/tools',
  'support/unit/',
]
/** Simulations that `npm test` runs too. */
const QUICK_SIMULATIONS = ['sim/client.test', 'sim/cluster/']

/** Files that only `npm run test:all` runs, besides the group `stress`. */
const OUTSIDE_GATE = [
  // They plant bugs to check the simulators, not the product.
  'sim/client-mistakes',
  'sim/raft-bugs',
  'sim/server-findings',
  'sim/server-storage-bugs',
  // They take minutes of CPU time, and shorter tests of the gate cover their usual cases.
  'certificates/matrix',
  'upgrade/clients',
  // They need containers or a whole machine.
  'containers/',
  'executable/',
  'hosts/',
  'kubernetes/',
  'kubernetes-node/',
  'patroni/',
  'publishing/',
  'windows/',
]

const testDirectory = join('dist-test', 'test')

/** Directories of test/ whose subdirectories are suites. */
const GROUPS = ['compat', 'ecosystem', 'integration', 'stress']

/**
 * Lists the compiled test files. `name` is the path in the repository, `suite` is `unit` or a directory below test/,
 * `group` is the directory of test/, and `inSuite` is the path that the lists above use.
 */
export const testFiles = () =>
  [...filesIn('dist'), ...filesIn(testDirectory)].map((name) => {
    const parts = name.split('/')
    const isUnit = parts[0] === 'dist'
    const group = isUnit ? 'unit' : parts[2]
    const rest = parts.slice(isUnit ? 1 : GROUPS.includes(group) ? 3 : 2)
    return { name, path: join(root, name), group, suite: isUnit ? 'unit' : rest[0], inSuite: rest.join('/') }
  })

function filesIn(directory) {
  if (!existsSync(join(root, directory))) return []
  return readdirSync(join(root, directory), { recursive: true })
    .filter((name) => name.endsWith('.test.js'))
    .sort()
    .map((name) => join(directory, name).replaceAll(sep, '/'))
}

const isOneOf = (names) => (file) => names.some((name) => file.inSuite.startsWith(name))

export const isAlone = (file) => file.suite !== 'unit' && isOneOf(ALONE)(file)
export const isComputing = (file) => file.suite !== 'unit' && isOneOf(COMPUTING)(file)
const isLong = isOneOf(LONG)
export const isShared = (file) => file.suite === 'unit' && !isOneOf(Object.keys(OWN_PROCESS))(file)
export const isQuick = (file) =>
  (file.suite === 'unit' && !isOneOf(NOT_QUICK)(file)) || isOneOf(QUICK_SIMULATIONS)(file) || isOneOf(SMOKE)(file)
export const isInGate = (file) => isQuick(file) || (file.group !== 'stress' && !isOneOf(OUTSIDE_GATE)(file))

function batchOf(file) {
  const parts = file.inSuite.split('/')
  if (isShared(file)) return parts.slice(0, parts[0] === 'core' ? 2 : 1).join('/')
  // The first of these builds the releases for all. Side by side, each would build them.
  return file.suite === 'upgrade' ? 'integration/upgrade' : file.name
}

/**
 * Returns the files in lists that each run one after the other, unit tests in one process. The lists depend on the
 * files alone, so that a test meets the same leftovers of others on every machine. Long files come first.
 */
export function batchesOf(files) {
  const batches = new Map()
  for (const file of files) batches.set(batchOf(file), [...(batches.get(batchOf(file)) ?? []), file])
  const rank = (batch) => (batch.some(isLong) ? Infinity : batch.length)
  return [...batches.values()].sort((a, b) => rank(b) - rank(a) || 0)
}

/** Returns the reason why no test of a file can run here; undefined when they can. */
export function missingFor(file) {
  const needs = Object.entries(NEEDS).find(([name]) => isOneOf([name])(file))?.[1] ?? []
  return needs.map(missingTool).find((reason) => reason !== undefined)
}
