// Support for all tests: polling, and their only source of randomness, with one seed for the whole run.
//
//   SEED=n     first seed; default 1, so that the verdict depends on the commit alone. `npm run search` draws others.
//   SEEDS=n    number of seeds in tests that try many (`seedsToRun`)
import { setTimeout as delay } from 'node:timers/promises'
import { HANG_MS } from './hang.ts'
import './poison.ts'

/** Repeatable random numbers. Implements `Random` of env/. Its functions may be destructured. */
export interface SeededRandom {
  readonly uint32: () => number
  readonly uint64: () => bigint
  /** Returns an integer in [0, bound), with bound in 1..2^32. */
  readonly below: (bound: number) => number
  /** Returns a number in [0, 1). */
  readonly fraction: () => number
  /** Returns true in `percent` of a hundred calls. A fraction is refused: it is probably meant as a probability. */
  readonly chance: (percent: number) => boolean
  readonly pick: <T>(items: readonly T[]) => T
  /** Picks by weight: `[[3, 'often'], [1, 'seldom']]`. */
  readonly weighted: <T>(choices: readonly (readonly [number, T])[]) => T
  readonly bytes: (length: number) => Buffer
  /** Returns a separate generator, so that the draws of one part do not shift another's. */
  readonly fork: (label?: number) => SeededRandom
}

/** Returns the seed of this run. Child processes inherit it. */
export const runSeed = (): number => wholeNumber('SEED') ?? 1

/**
 * Reports whether the run has the fixed seeds. Only they must meet a demand that something happens often enough, or
 * find a planted bug: other seeds may miss it by chance.
 */
export const hasFixedSeeds = (): boolean => runSeed() === 1 && wholeNumber('SEEDS') === undefined

/**
 * Returns the seeds for a test that tries many: `count` of them from the run's seed on. The fixed seeds also include
 * `failed`, the seeds that ever failed this test. Any seed of the list is the first one of a run with that `SEED`.
 */
export const seedsToRun = (count: number, failed: readonly number[] = []): number[] => {
  const seeds = Array.from({ length: wholeNumber('SEEDS') ?? count }, (_, i) => runSeed() + i)
  if (hasFixedSeeds()) return [...seeds, ...failed]
  // The search counts these.
  console.log(`# seeds: ${seeds.length}`)
  return seeds
}

/** Plays each seed with a generator of its own. Rejects at the first failure, and names its seed. */
export async function forSeeds(
  seeds: readonly number[],
  play: (random: SeededRandom, seed: number) => unknown,
): Promise<void> {
  for (const seed of seeds) {
    try {
      await play(seededRandom(seed), seed)
    } catch (cause) {
      throw new Error(`seed ${seed}: ${String(cause)}`, { cause })
    }
  }
}

/**
 * Returns a generator (sfc32), by default for the run's seed. A fixed seed is for sample data and for regression cases.
 * The sequences must not change: test/sim/raft/regression-seeds.ts depends on them.
 */
export const seededRandom = (seed = runSeed()): SeededRandom => {
  const state = Int32Array.of(mix32(seed), mix32(seed ^ 0x5bd1e995), mix32(seed ^ 0x1b873593), 1)
  const uint32 = (): number => {
    const b = state[1]!
    const c = state[2]!
    const sum = (state[0]! + b + state[3]!++) | 0
    state[0] = b ^ (b >>> 9)
    state[1] = c + (c << 3)
    state[2] = ((c << 21) | (c >>> 11)) + sum
    return sum >>> 0
  }
  for (let i = 0; i < 12; i++) uint32()
  const fraction = (): number => uint32() / 2 ** 32
  const below = (bound: number): number => Math.floor(fraction() * bound)
  return {
    uint32,
    uint64: () => (BigInt(uint32()) << 32n) | BigInt(uint32()),
    below,
    fraction,
    chance: (percent) => {
      if (!Number.isInteger(percent)) throw new RangeError(`chance takes a whole percentage, not ${percent}`)
      return below(100) < percent
    },
    pick: (items) => {
      if (items.length === 0) throw new RangeError('pick from nothing')
      return items[below(items.length)]!
    },
    weighted: (choices) => {
      let rest = below(choices.reduce((sum, [weight]) => sum + weight, 0))
      for (const [weight, choice] of choices) {
        rest -= weight
        if (rest < 0) return choice
      }
      throw new RangeError('weights must be positive integers')
    },
    bytes: (length) => {
      const bytes = Buffer.allocUnsafe(length)
      for (let i = 0; i < length; i++) bytes[i] = uint32()
      return bytes
    },
    fork: (label = 0) => seededRandom(mix32(uint32() ^ label)),
  }
}

/** Mixes 32 bits so that neighbouring inputs give unrelated outputs (splitmix32 finaliser). */
export const mix32 = (value: number): number => {
  let z = (value + 0x9e3779b9) | 0
  z = Math.imul(z ^ (z >>> 16), 0x21f0aaad)
  z = Math.imul(z ^ (z >>> 15), 0x735a2d97)
  return (z ^ (z >>> 15)) >>> 0
}

const wholeNumber = (variable: string): number | undefined => {
  const text = process.env[variable]
  if (text === undefined) return undefined
  if (!/^\d{1,15}$/.test(text)) throw new RangeError(`${variable} must be a whole number, not "${text}"`)
  return Number(text)
}

/** Polls in real time until `condition` holds. Tests of processes use `waitFor` of test/support/. */
export async function until(condition: () => boolean, limitMs = HANG_MS): Promise<void> {
  const deadline = performance.now() + limitMs
  while (!condition()) {
    if (performance.now() > deadline) throw new Error(`never came true: ${condition.toString()}`)
    await delay(1)
  }
}
