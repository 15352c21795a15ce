// Tunes V8 for a server whose objects mostly live for one request. docs/internals/runtime.md has the gain of each flag.

import { type NodeGCPerformanceDetail, type PerformanceEntry, PerformanceObserver, constants } from 'node:perf_hooks'
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8'

/**
 * Disables allocation-site pretenuring. When nearly all objects from one place in the code survive a collection, as
 * requests do while a thousand of them wait for the disk, V8 allocates the next ones in the old generation: a hundred
 * megabytes of garbage a second that only full collections free. V8 reads the flag at every collection, so it can be
 * set at run time.
 */
export const disablePretenuring = (): void => {
  setFlagsFromString('--no-allocation-site-pretenuring')
}

/** The first major version of V8 in which Node.js has the intermediate compiler, Maglev: Node.js 24. */
const HAS_MAGLEV = 13

/**
 * Under a CPU limit, TurboFan optimises a function after this many calls divided by the cores. V8's default is 3,000.
 */
const LIMITED_CALLS = 12_000

/**
 * Delays V8's optimising compiler, TurboFan, under a CPU limit below one core. Compiling one function takes tens of
 * milliseconds, and if that uses up the CPU quota, the kernel stops the main thread too. Does nothing if V8 lacks the
 * intermediate compiler Maglev, because the code would be too slow meanwhile.
 */
export const delayTurboFan = (cores: number): void => {
  if (cores >= 1 || Number.parseInt(process.versions.v8) < HAS_MAGLEV || isGiven(/invocation[-_]count/)) return
  setFlagsFromString(`--invocation-count-for-turbofan=${Math.round(LIMITED_CALLS / Math.max(cores, 1 / 8))}`)
}

/**
 * Limit for one half of the young generation. V8 lets it grow to 16 MiB: then a collection with a thousand writers
 * takes 3 ms instead of 2, since it runs half as often and finds twice as many live objects. With 4 MiB collections are
 * so frequent that writes become slower.
 */
const SEMI_SPACE_BYTES = 8 * 1024 * 1024
/**
 * The young generation may grow only while collections follow each other within this time. By default, V8 would grow it
 * sooner or later even under a light load.
 */
const FREQUENT_MS = 200

/**
 * Stops the growth of the young generation at `SEMI_SPACE_BYTES` per half, or at `bytesMax` for both halves. Does
 * nothing if the user has set its size by a flag.
 *
 * The maximum size cannot be changed in a running process. But V8 reads the growth factor whenever it wants to grow, so
 * this sets the factor to 1 at the limit. The checks continue, because V8 may shrink the generation again. They run
 * once per turn, so growing twice in a turn can exceed the limit, which only makes the pauses longer.
 */
export const boundYoungGeneration = (bytesMax = (): number => Infinity): void => {
  if (isGiven(/semi[-_]space/)) return
  let factor = 0
  let lookedMs = performance.now()
  afterCollections(() => {
    const nowMs = performance.now()
    const wanted = nowMs - lookedMs < FREQUENT_MS ? growthFactor(newSpaceBytes(), bytesMax()) : 1
    if (wanted !== factor) setFlagsFromString(`--semi-space-growth-factor=${wanted}`)
    factor = wanted
    lookedMs = nowMs
  })
}

/**
 * Returns the growth factor for a young generation of this size, both halves: V8's default below the limit, no growth
 * from there on.
 */
export const growthFactor = (bytes: number, bytesMax = Infinity): number =>
  bytes < 2 * SEMI_SPACE_BYTES && 2 * bytes <= bytesMax ? 2 : 1

/** Returns the capacity of both halves. Node.js 26 commits pages lazily, so its `space_size` lags behind. */
const newSpaceBytes = (): number => {
  const space = getHeapSpaceStatistics().find(({ space_name: name }) => name === 'new_space')
  if (space === undefined) return 2 * SEMI_SPACE_BYTES
  return 2 * 2 ** Math.round(Math.log2(space.space_used_size + space.space_available_size))
}

/** Minimum of bytes allocated between two full collections, if possible. */
const STRIDE_BYTES = 128 * 1024 * 1024
/** Bounds of the heap's growth between two full collections. V8's own maximum is 300 %. */
const GROWTH_PERCENT_MIN = 50
const GROWTH_PERCENT_MAX = 300
/**
 * Maximum growth of the heap while full collections are at least `CALM_MS` apart. Applying this cap to frequent
 * collections too would make writes of 500 kB take a third more CPU time.
 */
const GROWTH_PERCENT_CALM = 100
const CALM_MS = 2000
/** Minimum growth when memory is short. Below it V8 would collect all the time. */
const GROWTH_PERCENT_SHORT = 10

/**
 * Makes full collections run about every `STRIDE_BYTES`, or more often in a small heap (`GROWTH_PERCENT_MAX`). V8 lets
 * the old generation grow by a tenth to a half, and counts external buffers as growth: with 50 MiB of objects, the
 * buffers of one snapshot in progress caused a full collection every tenth of a second, each taking half a core for 40
 * ms. V8 reads the factor at the end of every full collection. A factor set by a flag is kept.
 * `garbageBytes` limits the growth between two collections.
 */
export const boundFullCollections = (garbageBytes = (): number => Infinity): void => {
  if (isGiven(/heap[-_]growing/)) return
  let [percent, fullMs, gapMs] = [0, -Infinity, Infinity]
  afterCollections((collections) => {
    for (const { startTime } of collections.filter(isFull)) [gapMs, fullMs] = [startTime - fullMs, startTime]
    const allowed = growthPercent(getHeapStatistics().used_heap_size, garbageBytes())
    const wanted = gapMs < CALM_MS ? allowed : Math.min(allowed, GROWTH_PERCENT_CALM)
    // Leave the flag as it is if the value changes by less than a tenth.
    if (Math.abs(wanted - percent) < percent / 10) return
    percent = wanted
    setFlagsFromString(`--heap-growing-percent=${percent}`)
  })
}

/** Returns the percentage by which a heap with `bytes` of live objects may grow before the next full collection. */
export const growthPercent = (bytes: number, garbageBytes = Infinity): number => {
  const percentOf = (growth: number): number => Math.round((100 * growth) / Math.max(bytes, 1))
  const wanted = Math.min(Math.max(percentOf(STRIDE_BYTES), GROWTH_PERCENT_MIN), GROWTH_PERCENT_MAX)
  return Math.min(wanted, Math.max(percentOf(garbageBytes), GROWTH_PERCENT_SHORT))
}

/** Calls `look` now, and after each turn with a garbage collection. The heap sizes that V8 acts on change only then. */
function afterCollections(look: (collections: readonly PerformanceEntry[]) => void): void {
  look([])
  new PerformanceObserver((list) => look(list.getEntries())).observe({ entryTypes: ['gc'] })
}

const isFull = ({ detail }: PerformanceEntry & { readonly detail?: unknown }): boolean =>
  (detail as NodeGCPerformanceDetail).kind === constants.NODE_PERFORMANCE_GC_MAJOR

/** Reports whether the user has set a flag of this name. */
const isGiven = (flag: RegExp): boolean => flag.test([...process.execArgv, process.env['NODE_OPTIONS'] ?? ''].join(' '))
