// Runs a process under a memory limit: in a cgroup of its own, below that of the test, where the machine allows it.
// Elsewhere the process gets the limit as a flag, and the test compares its anonymous memory with it.
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs'

let groups = 0

export class MemoryGroup {
  readonly limitBytes: number
  /** Directory of the cgroup; undefined without one. */
  readonly #directory: string | undefined

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes
    this.#directory = create(`quorate-test-${process.pid}-${groups++}`, limitBytes)
  }

  get isEnforced(): boolean {
    return this.#directory !== undefined
  }

  /** Returns the command that runs a server under the limit, with the same process id. */
  command(path: string, args: readonly string[]): [string, string[]] {
    if (this.#directory === undefined) return [path, [...args, `--quorate-memory-limit=${this.limitBytes}`]]
    return ['/bin/sh', ['-c', 'echo $$ > "$0/cgroup.procs" && exec "$@"', this.#directory, path, ...args]]
  }

  /** Its processes must have ended. */
  close(): void {
    if (this.#directory !== undefined) rmdirSync(this.#directory)
  }
}

/** Returns the memory of a process that the system cannot reclaim; 0 where /proc does not show it. */
export const anonymousBytes = (pid: number): number =>
  1024 * Number(/^RssAnon:\s+(\d+)/m.exec(read(`/proc/${pid}/status`))?.[1] ?? 0)

function create(name: string, limitBytes: number): string | undefined {
  const own = read('/proc/self/cgroup')
  const v1 = /^\d+:memory:(.*)$/m.exec(own)?.[1]
  const parent = v1 === undefined ? `/sys/fs/cgroup${/^0::(.*)$/m.exec(own)?.[1]}` : `/sys/fs/cgroup/memory${v1}`
  if (!existsSync(`${parent}/cgroup.procs`)) return undefined
  const directory = `${parent}/${name}`
  try {
    mkdirSync(directory)
  } catch {
    return undefined
  }
  try {
    writeFileSync(`${directory}/${v1 === undefined ? 'memory.max' : 'memory.limit_in_bytes'}`, String(limitBytes))
    const swap = `${directory}/${v1 === undefined ? 'memory.swap.max' : 'memory.swappiness'}`
    if (existsSync(swap)) writeFileSync(swap, '0')
    return directory
  } catch {
    // The parent does not delegate the memory controller.
    rmdirSync(directory)
    return undefined
  }
}

const read = (path: string): string => {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return ''
  }
}
