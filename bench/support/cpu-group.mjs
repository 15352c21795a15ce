// A cgroup that limits the CPU time of a process, as a container's limit does. Needs root.
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'

const PERIOD_US = 100_000
const V1 = '/sys/fs/cgroup/cpu'
const V2 = '/sys/fs/cgroup'
let groups = 0

export class CpuGroup {
  #directory

  /**
   * `weight` is its share of busy processors, as systemd's CPUWeight.
   * @throws Error if this machine or user cannot have one
   */
  constructor(cores, weight = 100) {
    const isV1 = existsSync(`${V1}/cpu.cfs_quota_us`)
    this.#directory = `${isV1 ? V1 : V2}/quorate-bench-${process.pid}-${groups++}`
    mkdirSync(this.#directory)
    try {
      if (isV1) writeFileSync(`${this.#directory}/cpu.cfs_quota_us`, `${cores * PERIOD_US}`)
      else writeFileSync(`${this.#directory}/cpu.max`, `${cores * PERIOD_US} ${PERIOD_US}`)
      if (isV1) writeFileSync(`${this.#directory}/cpu.shares`, `${Math.round(weight * 10.24)}`)
      else writeFileSync(`${this.#directory}/cpu.weight`, `${weight}`)
    } catch (error) {
      this.close()
      throw error
    }
  }

  /** Command that runs its arguments in the group, with its own process id. */
  get prefix() {
    return ['/bin/sh', '-c', 'echo $$ > "$0/cgroup.procs" && exec "$@"', this.#directory]
  }

  /** Periods of 100 ms in which the quota has run out so far. */
  get throttledPeriods() {
    return Number(/^nr_throttled (\d+)/m.exec(readFileSync(`${this.#directory}/cpu.stat`, 'utf8'))[1])
  }

  /** Its processes must have ended. */
  close() {
    rmdirSync(this.#directory)
  }
}

/** Returns the reason why no such group can be made here; undefined when it can. */
export function missingCpuGroup() {
  try {
    new CpuGroup(1).close()
  } catch (error) {
    return `a CPU limit needs root and cgroups: ${error.message}`
  }
}
