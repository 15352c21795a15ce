// Twenty clients work while faults hit their servers, round after round. After each round everything they saw is
// compared with the store's history.
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { seededRandom } from '#support/base.ts'
import { connect } from '#src/index.ts'
import { delay } from '../../support/wait.ts'
import type { Workbench } from '../../support/workbench.ts'
import { TIMEOUT_MS } from './calls.ts'
import { FAULTS, type Subject, startProxiedCluster } from './cluster.ts'
import { Programs } from './programs.ts'

const CLIENTS = 20
const CALM_MS = 500
/** Long enough for a busy machine; a real hang lasts longer. */
const SETTLE_MS = 120_000
/** The first rounds fill caches. */
const WARM_ROUNDS = 20
const GROWTH_BYTES_MAX = 8_000_000

setFlagsFromString('--expose-gc')
const collectGarbage = runInNewContext('gc') as () => void

const heapBytes = (): number => {
  collectGarbage()
  return process.memoryUsage().heapUsed
}

export interface RunOptions {
  readonly subject: Subject
  readonly seed: number
  /** No round begins later. */
  readonly seconds: number
  readonly say: (line: string) => void
}

export interface RunReport {
  readonly problems: readonly string[]
  readonly rounds: number
  readonly calls: number
  readonly failed: number
  /** Changes of the store, each compared with what the clients saw. */
  readonly changes: number
  readonly events: number
  /** Calls that succeeded, by name. */
  readonly succeeded: Readonly<Record<string, number>>
  readonly slowest: readonly [name: string, tookMs: number]
  /** Heap in use after the first rounds, and after the last ones. */
  readonly heapMegabytes: readonly [first: number, last: number]
}

export const runClients = async (bench: Workbench, options: RunOptions): Promise<RunReport> => {
  const { subject, seed, seconds, say } = options
  const random = seededRandom(seed)
  const cluster = await startProxiedCluster(bench, subject, random.fork())
  const relays = cluster.relays.map(({ endpoint }) => endpoint)
  const programs = await Programs.start({
    size: CLIENTS,
    members: cluster.members,
    random: random.fork(),
    say,
    timeoutMs: TIMEOUT_MS,
    settleMs: SETTLE_MS,
    // A leader of etcd that resumes after a pause may revoke leases that the next leader has renewed (etcd #15247).
    endsLeasesEarly: subject.kind === 'reference',
    connect: (number) => {
      const at = number % relays.length
      // Half of them find the other members by themselves.
      const discoverMembers = number % 4 < 2
      const endpoints = discoverMembers ? relays.slice(at, at + 1) : [...relays.slice(at), ...relays.slice(0, at)]
      return connect({ endpoints, discoverMembers, timeoutMs: TIMEOUT_MS })
    },
  })
  const { truth, calls, problems } = programs
  const endMs = performance.now() + seconds * 1000
  const heaps: number[] = []
  const names = Object.keys(FAULTS)
  const first = random.below(names.length)
  let rounds = 0
  try {
    for (; performance.now() < endMs && !programs.isHopeless; rounds++) {
      const name = names[(first + rounds) % names.length]!
      // Either history that everybody has seen, or all of it.
      const isCompacted = random.chance(40)
      const seenRevision = truth.revision
      await delay(CALM_MS)
      await FAULTS[name]!(cluster, random, async () => {
        const revision = isCompacted ? await truth.advance() : seenRevision
        if (revision !== undefined && revision > 1) await truth.compact(revision)
      })
      const mark = await programs.check(isCompacted)
      // Programs come and go.
      await programs.replaceOne()
      heaps.push(heapBytes())
      say(`${name}${isCompacted ? ', history gone' : ''}: revision ${mark}, ${(heaps.at(-1)! / 1e6).toFixed(1)} MB`)
    }
    const growth = leastOf(heaps.slice(-5)) - leastOf(heaps.slice(WARM_ROUNDS, WARM_ROUNDS + 5))
    if (growth > GROWTH_BYTES_MAX) programs.report(`${growth} bytes more in use than after ${WARM_ROUNDS} rounds`)
  } finally {
    await programs.close()
  }
  const { ended, failed, events, succeeded, slowest } = calls
  const { changes } = programs
  const heapMegabytes = [megabytesOf(heaps.slice(0, 5)), megabytesOf(heaps.slice(-5))] as const
  return { problems, rounds, calls: ended, failed, changes, events, succeeded, slowest, heapMegabytes }
}

const leastOf = (bytes: readonly number[]): number => Math.min(...bytes)

const megabytesOf = (bytes: readonly number[]): number => Math.round(leastOf(bytes) / 1e5) / 10
