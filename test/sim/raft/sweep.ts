// Runs many seeds, and counts the events in them.

import { failureReport, simulate } from './simulate.ts'

export interface Sweep {
  readonly failures: readonly string[]
  readonly counts: ReadonlyMap<string, number>
  readonly stepsPerSecond: number
  /** Seeds whose second run was different. */
  readonly unequal: readonly number[]
  readonly repeated: number
}

/** Runs every `repeatEvery`-th seed twice. Stops after three failures. */
export const sweep = (seeds: Iterable<number>, steps: number, repeatEvery: number): Sweep => {
  const counts = new Map<string, number>()
  const failures: string[] = []
  const unequal: number[] = []
  const started = process.hrtime.bigint()
  let done = 0
  let position = 0
  let repeated = 0
  for (const seed of seeds) {
    const { world, error } = simulate(seed, steps)
    done += world.steps
    for (const [name, count] of world.counts) counts.set(name, (counts.get(name) ?? 0) + count)
    if (position++ % repeatEvery === 0) {
      repeated++
      const again = simulate(seed, steps).world
      done += again.steps
      if (again.traceHash !== world.traceHash) unequal.push(seed)
    }
    if (error === undefined) continue
    failures.push(failureReport(seed, steps, error))
    if (failures.length === 3) break
  }
  const seconds = Number(process.hrtime.bigint() - started) / 1e9
  return { failures, counts, stepsPerSecond: Math.round(done / seconds), unequal, repeated }
}
