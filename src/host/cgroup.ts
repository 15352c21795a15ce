// Limits of the control group of this process.

/**
 * The files that hold each controller's limits, in cgroup v1 and v2. A limit is the first number in its files, divided
 * by the second if there is one: for `cpu`, the quota by the period.
 */
const FILES = {
  cpu: { v1: [['cpu.cfs_quota_us', 'cpu.cfs_period_us']], v2: [['cpu.max']] },
  memory: { v1: [['memory.limit_in_bytes']], v2: [['memory.max'], ['memory.high']] },
  pids: { v1: [['pids.max']], v2: [['pids.max']] },
} as const

/**
 * Returns the lowest limit of this process's cgroup and its visible ancestors, in cgroup v1 or v2; Infinity if there is
 * none. The `cpu` limit is in cores. `read` must return an empty text for a missing file.
 *
 * `process.constrainedMemory` is not enough: it ignores the ancestors, where systemd slices and pods have their limits.
 */
export const cgroupLimit = (read: (path: string) => string, controller: keyof typeof FILES): number =>
  cgroupLimitReader(read, controller)()

/** Returns a function that computes the current `cgroupLimit`. If a read fails, it uses that file's previous text. */
export function cgroupLimitReader(read: (path: string) => string, controller: keyof typeof FILES): () => number {
  const groups = read('/proc/self/cgroup')
  const inV1 = new RegExp(`^\\d+:(?:[^:\\n]*,)?${controller}(?:,[^:\\n]*)?:(.*)$`, 'm')
  const limits: { readonly path: string; text: string }[][] = []
  for (const mount of read('/proc/self/mountinfo').split('\n')) {
    const [, root, point, type, options] = /^\S+ \S+ \S+ (\S+) (\S+) .* - (cgroup2?) \S+ (\S+)/.exec(mount) ?? []
    if (root === undefined || point === undefined) continue
    const isV2 = type === 'cgroup2'
    if (!isV2 && !options!.split(',').includes(controller)) continue
    const path = (isV2 ? /^0::(.*)$/m : inV1).exec(groups)?.[1]
    if (path === undefined) continue
    // A container's mount shows only its own part of the hierarchy.
    const base = root === '/' ? '' : root
    const isBelow = `${path}/`.startsWith(`${base}/`) && !path.includes('/..')
    const names = isBelow ? path.slice(base.length).split('/').filter(Boolean) : []
    for (let depth = 0; depth <= names.length; depth++) {
      const directory = [point, ...names.slice(0, depth)].join('/')
      for (const files of FILES[controller][isV2 ? 'v2' : 'v1'])
        limits.push(files.map((file) => ({ path: `${directory}/${file}`, text: '' })))
    }
  }
  return () => {
    let lowest = Infinity
    for (const files of limits) {
      for (const file of files) file.text = read(file.path) || file.text
      // Version 2 writes no limit as "max", version 1 as -1 or a number near 2^63.
      const [limit = 0, period = 1] = files.flatMap(({ text }) => text.trim().split(' ')).map(Number)
      if (limit > 0 && Number.isSafeInteger(limit) && period > 0) lowest = Math.min(lowest, limit / period)
    }
    return lowest
  }
}
