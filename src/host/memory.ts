// The memory that this process may use, and the memory that it uses.

import { totalmem } from 'node:os'
import { getHeapStatistics } from 'node:v8'
import { GARBAGE_PART, type ProcessMemory } from '../env/index.ts'
import { cgroupLimitReader } from './cgroup.ts'
import { cpuLimit, readText } from './machine.ts'
import { GarbageBound, type GarbageLimits } from './garbage.ts'
import { IdleMemoryReclaimer } from './idle-memory-reclaimer.ts'
import { setHeapThresholds } from './libc.ts'
import { V8Heap, residentBytes } from './v8-heap.ts'
import { afterCollections } from './v8-settings.ts'

/** The old generation gets at least this fraction of V8's default `heap_size_limit`. */
const OLD_PART = 0.95

/** Buffers from this size on are mapped. It exceeds a request, since each page of a new mapping costs a fault. */
const MAPPED_BYTES = 2 * 2 ** 20
/** Free memory that each of V8's threads keeps. Its compilers would leave 26 MiB. */
const KEPT_BYTES = 2 ** 20

export type Collector = Required<Pick<ProcessMemory, 'boundGarbage' | 'giveBack'>>

/** For a program without a memory budget. In a small cgroup, the greatest allowance would get it killed. */
function limitsOfProcess(): () => GarbageLimits {
  const limits = { garbageBytes: processMemory().availableBytes * GARBAGE_PART, ownBytesMax: Infinity }
  return () => limits
}

/** Takes over the garbage collection of the process. So only a program that owns its process calls it, and once. */
export function steerCollector(limits = limitsOfProcess()): Collector {
  setHeapThresholds(MAPPED_BYTES, KEPT_BYTES)
  const heap = new V8Heap()
  const [garbage, idleMemory] = [new GarbageBound(heap, limits), new IdleMemoryReclaimer(heap, cpuLimit())]
  afterCollections((fullStartsMs, isMarking) => garbage.onCollections(fullStartsMs, isMarking))
  return { boundGarbage: () => garbage.bound(), giveBack: (heldBytes) => idleMemory.giveBack(heldBytes) }
}

/** Describes this process's memory to a server. `share` is the fraction of it that the server may use. */
export function processMemory(share = 1, collector?: Collector): ProcessMemory {
  const machineBytes = totalmem()
  const groupLimit = cgroupLimitReader(readText, 'memory')
  let groupBytes = groupLimit()
  const flags = [process.env['NODE_OPTIONS'] ?? '', ...process.execArgv].join(' ')
  const oldMib = Number([...flags.matchAll(/max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1] ?? 0)
  return {
    get availableBytes() {
      return Math.min(machineBytes, groupBytes)
    },
    heapLimitBytes: Math.min(getHeapStatistics().heap_size_limit * OLD_PART, oldMib * 2 ** 20 || Infinity),
    get source() {
      return groupBytes < machineBytes ? 'cgroup' : 'machine'
    },
    refresh: () => void (groupBytes = groupLimit()),
    share,
    residentBytes,
    ...collector,
  }
}

/** Like `process.memoryUsage`, but also works without /proc, where that function throws. */
export function memoryUsage(): Omit<NodeJS.MemoryUsage, 'arrayBuffers'> {
  try {
    return process.memoryUsage()
  } catch {
    const { total_heap_size: heapTotal, used_heap_size: heapUsed, external_memory: external } = getHeapStatistics()
    return { rss: residentBytes(), heapTotal, heapUsed, external }
  }
}
