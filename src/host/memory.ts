// The memory that this process may use, and the memory that it uses.

import { totalmem } from 'node:os'
import { getHeapStatistics } from 'node:v8'
import type { ProcessMemory } from '../env/index.js'
import { cgroupLimitReader } from './cgroup.js'
import { cpuLimit, readText } from './machine.js'
import { DeadBufferCollector } from './dead-buffers.js'
import { IdleMemoryReclaimer } from './idle-memory-reclaimer.js'
import { V8Heap } from './v8-heap.js'

/** The old generation gets at least this fraction of V8's default `heap_size_limit`. */
const OLD_PART = 0.95

/** Describes this process's memory to a server. `share` is the fraction of it that the server may use. */
export function processMemory(share = 1): ProcessMemory {
  const machineBytes = totalmem()
  const groupLimit = cgroupLimitReader(readText, 'memory')
  let groupBytes = groupLimit()
  const flags = [process.env['NODE_OPTIONS'] ?? '', ...process.execArgv].join(' ')
  const oldMib = Number([...flags.matchAll(/max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1] ?? 0)
  const heap = new V8Heap()
  const [deadBuffers, idleMemory] = [new DeadBufferCollector(heap), new IdleMemoryReclaimer(heap, cpuLimit())]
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
    residentBytes: () => heap.residentBytes(),
    boundDeadBuffers: share === 1 ? deadBuffers.bound.bind(deadBuffers) : undefined,
    giveBack: share === 1 ? (heldBytes) => idleMemory.giveBack(heldBytes) : undefined,
  }
}

/** Like `process.memoryUsage`, but also works without /proc, where that function throws. */
export function memoryUsage(): Omit<NodeJS.MemoryUsage, 'arrayBuffers'> {
  try {
    return process.memoryUsage()
  } catch {
    const { total_heap_size: heapTotal, used_heap_size: heapUsed, external_memory: external } = getHeapStatistics()
    return { rss: new V8Heap().residentBytes(), heapTotal, heapUsed, external }
  }
}
