// The invariant of bounded work: whatever clients ask of a large store on a slow disk, no turn of the event loop does
// more than a fixed amount of work (bounded/meter.ts), and leases can be renewed meanwhile.
//
// Runs: computing
import t from 'tap'
import { seededRandom, seedsToRun } from '#support/base.ts'
import type { Work } from './bounded/meter.ts'
import { UNSLICED } from './bounded/unsliced.ts'
import { type Kind, World } from './bounded/world.ts'

t.setTimeout(0)

/**
 * Below one pass over the store (`SIZES` in bounded/world.ts): 60,000 keys of several items each, 8 MiB of large
 * values.
 */
const TURN_MAX: Work = { items: 40_000, bytes: 3 * 1024 * 1024, reads: 1 }
/** Simulated time, on a machine that needs 5 µs for an item. */
const RENEWAL_MS_MAX = 250
/** The scheduler's 16 ms, and one step beyond them in each queue. Steps are long on this slow machine. */
const WHOLE_TURN_MS_MAX = 80
/** A watcher catches up with megabytes of events in one response. */
const LARGE_CATCH_UP_SEED = 776529555

const excessOf = ({ meter }: World): string[] =>
  (['items', 'bytes', 'reads'] as const)
    .filter((kind) => meter.worst[kind] > TURN_MAX[kind])
    .map((kind) => `${meter.worst[kind]} ${kind} in one turn`)

t.test('each kind of huge request', async (t) => {
  const world = await World.open(seedsToRun(1)[0]!)
  for (const kind of Object.keys(world.requests) as Kind[]) {
    Object.assign(world.meter.worst, { items: 0, bytes: 0, reads: 0 })
    const renewalMs = await world.run(kind)
    t.same(excessOf(world), [], `${kind}: ${JSON.stringify(world.meter.worst)}`)
    t.ok(renewalMs < RENEWAL_MS_MAX, `longest renewal: ${Math.round(renewalMs)} ms`)
  }
  t.same(world.fatal, [])
})

t.test('random huge requests at the same time', async (t) => {
  for (const seed of seedsToRun(1, [LARGE_CATCH_UP_SEED])) {
    const world = await World.open(seed)
    const random = seededRandom(seed)
    const kinds = Object.keys(world.requests) as Kind[]
    // A watcher waits for the events of the keys, which a deletion or a compaction beside it would take away.
    const isDestructive = (kind: Kind): boolean => /delete|revoke|compaction|history/.test(kind)
    const [destructive, others] = [kinds.filter(isDestructive), kinds.filter((kind) => !isDestructive(kind))]
    for (let round = 0; round < 3; round++) {
      const chosen = [random.pick(others), random.pick(others), random.pick(destructive)]
      Object.assign(world.meter.worst, { items: 0, bytes: 0, reads: 0 })
      await world.run(...new Set(chosen))
      t.same(excessOf(world), [], `seed ${seed}: ${chosen.join(', ')}`)
    }
    t.same(world.fatal, [])
  }
})

t.test('all kinds of work together, under full write load', async (t) => {
  const world = await World.open(1)
  const kinds: Kind[] = ['list', 'list of large values', 'page', 'count', 'streamed list', 'compare of versions']
  kinds.push('keys of a lease', 'list of leases', 'space by prefix', 'hash', 'compaction')
  // The writers stop only when all requests have ended, so one that starves fails the test.
  const { writes, lagMs } = await world.runUnderWrites(...kinds)
  const { longestTurnMs } = world.meter
  t.ok(longestTurnMs < WHOLE_TURN_MS_MAX, `longest turn: ${Math.round(longestTurnMs)} ms`)
  t.ok(lagMs < RENEWAL_MS_MAX, `longest wait for an event: ${Math.round(lagMs)} ms`)
  t.ok(writes > 1000, `${writes} writes`)
  t.same(world.fatal, [])
})

t.test('detects each place where slicing is disabled', async (t) => {
  const world = await World.open(1)
  for (const [name, [kind, plant]] of Object.entries(UNSLICED)) {
    Object.assign(world.meter.worst, { items: 0, bytes: 0, reads: 0 })
    const undo = plant()
    await world.run(kind).finally(undo)
    t.ok(excessOf(world).length > 0, `${name}: ${excessOf(world).join(', ')}`)
  }
})
