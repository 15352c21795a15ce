// Options of a simulated run of a member, drawn from its seed.
import type { SeededRandom } from '#src/base/testing.js'

export interface LifeOptions {
  /** Virtual time in milliseconds until the machine stops by itself. */
  readonly lastsMs: number
  /** The run ends by `close` instead of a power failure. */
  readonly closes: boolean
  /** Number of the file operation at which the machine stops; undefined: by time only. */
  readonly crashAt: number | undefined
  /** Maximum duration of one file operation, and of one write to the backend, in milliseconds. */
  readonly fileMsMax: number
  readonly backendMsMax: number
  readonly clients: number
  /** Maximum time between two calls of a client. */
  readonly thinkMsMax: number
  /** Whether the process stalls now and then. */
  readonly stalls: boolean
  /** Maximum time between two slices of an entry; 0: an entry is applied in one slice. */
  readonly sliceGapMsMax: number
}

export interface RunOptions {
  readonly lives: number
  readonly segmentBytes: number
  readonly snapshotEvery: number
  readonly snapshotBytes: number
  readonly catchUpEntries: number
  readonly commitMs: number
  readonly commitOperations: number
  readonly unflushedBytesMax: number
  readonly checkpoints: boolean
}

export const runOptions = (random: SeededRandom): RunOptions => ({
  lives: 2 + random.below(4),
  segmentBytes: 4096 * (1 + random.below(4)),
  snapshotEvery: random.pick([3, 10, 40, 1000]),
  snapshotBytes: random.pick([500, 1_000_000]),
  catchUpEntries: random.pick([1, 10, 200]),
  commitMs: random.pick([1, 20, 100]),
  commitOperations: random.pick([1, 20, 10_000]),
  unflushedBytesMax: random.pick([500, 4000, 1_000_000]),
  checkpoints: random.chance(50),
})

export const lifeOptions = (random: SeededRandom): LifeOptions => {
  const isSlow = random.chance(15)
  return {
    lastsMs: isSlow ? 20_000 + random.below(60_000) : 50 + random.below(2500),
    closes: random.chance(20),
    crashAt: random.chance(60) ? 1 + random.below(random.pick([20, 100, 600])) : undefined,
    fileMsMax: random.pick([0, 2, 10]),
    backendMsMax: random.pick([0, 30, 300]),
    clients: 1 + random.below(6),
    thinkMsMax: isSlow ? 1500 : random.pick([0, 5, 60]),
    stalls: random.chance(20),
    sliceGapMsMax: random.pick([0, 0, 5, 100]),
  }
}
