// Runs seeds of the client simulation, in a worker thread: the async hooks of the test runner would slow every promise,
// and take the errors that simulated programs leave unhandled on purpose.

import { Worker, isMainThread, parentPort, workerData } from 'node:worker_threads'
import { MISTAKES } from './mistakes.ts'
import { World } from './world.ts'

export interface Order {
  readonly seeds: readonly number[]
  /** Name of a planted mistake. The sweep ends with the first violation that reveals it. */
  readonly mistake?: string
}

export interface Sweep {
  /** Violations, each after its seed: `SEED=7: two holders`. */
  readonly violations: string[]
  readonly counts: Map<string, number>
  /** Seeds whose second run was different. */
  readonly unequal: number[]
}

const REPEAT_EVERY = 50
const VIOLATIONS_MAX = 2000

export const sweep = (orders: readonly Order[]): Promise<Sweep[]> =>
  new Promise((resolve, reject) => {
    new Worker(new URL(import.meta.url), { workerData: orders, execArgv: [] })
      .once('message', resolve)
      .once('error', reject)
  })

const traceOf = ({ truth, timeline }: World): string => JSON.stringify([truth.histories, timeline.nowMs])

async function run({ seeds, mistake }: Order): Promise<Sweep> {
  const [plant, revealing] = mistake === undefined ? [] : MISTAKES[mistake]!
  const { violations, counts, unequal }: Sweep = { violations: [], counts: new Map(), unequal: [] }
  for (const [i, seed] of seeds.entries()) {
    const world = new World(seed, plant)
    await world.run()
    const found = [...world.truth.violations]
    violations.push(...found.map((violation) => `SEED=${seed}: ${violation}`))
    for (const [name, count] of world.truth.counts) counts.set(name, (counts.get(name) ?? 0) + count)
    if (violations.length > VIOLATIONS_MAX || found.some((violation) => revealing?.test(violation))) break
    if (plant !== undefined || i % REPEAT_EVERY !== 0) continue
    const again = new World(seed)
    await again.run()
    if (traceOf(again) !== traceOf(world)) unequal.push(seed)
  }
  return { violations, counts, unequal }
}

if (!isMainThread) {
  // Most errors of a run are expected, and their stack traces would take much of its time.
  Error.stackTraceLimit = 0
  const sweeps: Sweep[] = []
  for (const order of workerData as readonly Order[]) sweeps.push(await run(order))
  parentPort!.postMessage(sweeps)
}
