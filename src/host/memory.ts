// The memory that this process may use, and the memory that it uses.

import { totalmem } from 'node:os'
import { getHeapStatistics } from 'node:v8'
import type { ProcessMemory } from '../env/index.js'
import { readText } from './machine.js'

/** Part of V8's default `heap_size_limit` that belongs to the old generation, at least. */
const OLD_PART = 0.95

/** `share` is the part of the process that one server may take. */
export function processMemory(share = 1): ProcessMemory {
  const machineBytes = totalmem()
  const groupBytes = cgroupLimit(readText)
  const flags = [process.env['NODE_OPTIONS'] ?? '', ...process.execArgv].join(' ')
  const oldMib = Number([...flags.matchAll(/max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1] ?? 0)
  return {
    availableBytes: Math.min(machineBytes, groupBytes),
    heapLimitBytes: Math.min(getHeapStatistics().heap_size_limit * OLD_PART, oldMib * 2 ** 20 || Infinity),
    source: groupBytes < machineBytes ? 'cgroup' : 'machine',
    share,
    residentBytes: () => process.memoryUsage.rss(),
  }
}

/**
 * Returns the lowest memory limit of this process's cgroup and its visible ancestors, in version 1 or 2; Infinity
 * without one. `process.constrainedMemory` ignores ancestors, where systemd slices and pods have their limits. `read`
 * returns an empty text for a missing file.
 */
export function cgroupLimit(read: (path: string) => string): number {
  const groups = read('/proc/self/cgroup')
  let lowest = Infinity
  for (const mount of read('/proc/self/mountinfo').split('\n')) {
    const [, root, point, type, options] = /^\S+ \S+ \S+ (\S+) (\S+) .* - (cgroup2?) \S+ (\S+)/.exec(mount) ?? []
    if (root === undefined || point === undefined) continue
    const isV2 = type === 'cgroup2'
    if (!isV2 && !options!.split(',').includes('memory')) continue
    const path = (isV2 ? /^0::(.*)$/m : /^\d+:(?:[^:\n]*,)?memory(?:,[^:\n]*)?:(.*)$/m).exec(groups)?.[1]
    if (path === undefined) continue
    // A container's mount shows only its own part of the hierarchy.
    const base = root === '/' ? '' : root
    const isBelow = `${path}/`.startsWith(`${base}/`) && !path.includes('/..')
    const names = isBelow ? path.slice(base.length).split('/').filter(Boolean) : []
    for (let depth = 0; depth <= names.length; depth++) {
      const directory = [point, ...names.slice(0, depth)].join('/')
      for (const file of isV2 ? ['memory.max', 'memory.high'] : ['memory.limit_in_bytes']) {
        // Version 2 writes no limit as "max", version 1 as a number near 2^63.
        const bytes = Number(read(`${directory}/${file}`))
        if (bytes > 0 && Number.isSafeInteger(bytes)) lowest = Math.min(lowest, bytes)
      }
    }
  }
  return lowest
}
