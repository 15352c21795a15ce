// Facts about the machine for reports and defaults. Reads only /proc, which is fast.

import { readFileSync, readdirSync } from 'node:fs'
import { availableParallelism, cpus, networkInterfaces } from 'node:os'
import { basename } from 'node:path'
import { errorText } from '../base/index.ts'
import { cgroupLimit } from './cgroup.ts'

/** Returns Go's name of the processor architecture, which other members and tools use. */
export const goArch = (): string => {
  const names: Readonly<Record<string, string>> = { x64: 'amd64', arm64: 'arm64', ppc64: 'ppc64le', ia32: '386' }
  return names[process.arch] ?? process.arch
}

/** Returns Go's name of the operating system. */
export const goOs = (): string => (process.platform === 'win32' ? 'windows' : process.platform)

/** Returns the name by which the program was started, such as `etcd`. */
export const invokedName = (): string => basename(process.argv[1] ?? 'etcd', '.js')

/** Returns the address of the interface with the default route, IPv4 before IPv6. */
export const defaultHost = (): { readonly address: string } | { readonly error: string } => {
  let interfaces: ReturnType<typeof networkInterfaces>
  try {
    interfaces = networkInterfaces()
  } catch (error) {
    // Listing the interfaces needs a netlink socket, which a sandbox may forbid.
    return { error: `could not list the network interfaces: ${errorText(error)}` }
  }
  for (const [family, name] of [
    ['IPv4', defaultInterface(readText('/proc/net/route'))],
    ['IPv6', defaultInterface6(readText('/proc/net/ipv6_route'))],
  ] as const) {
    const addresses = name === undefined ? undefined : interfaces[name]
    const found = addresses?.find((entry) => entry.family === family && !entry.internal && !isLinkLocal(entry.address))
    if (found !== undefined) return { address: found.address }
  }
  return { error: 'could not find default route' }
}

/** Returns the interface of the IPv4 default route with the lowest metric, from the text of /proc/net/route. */
export const defaultInterface = (table: string): string | undefined => {
  let best: { readonly name: string; readonly metric: number } | undefined
  for (const row of table.split('\n').slice(1)) {
    const [name, destination, , flags, , , metric, mask] = row.split(/\s+/)
    if (name === undefined || destination !== '00000000' || mask !== '00000000') continue
    if ((Number.parseInt(flags ?? '0', 16) & 1) === 0) continue // the route is not up
    if (best === undefined || Number(metric) < best.metric) best = { name, metric: Number(metric) }
  }
  return best?.name
}

/** Returns the interface of the IPv6 default route in /proc/net/ipv6_route. Skips the loopback's unreachable route. */
export const defaultInterface6 = (table: string): string | undefined => {
  for (const row of table.split('\n')) {
    const fields = row.trim().split(/\s+/)
    const [destination, length, name] = [fields[0], fields[1], fields[9]]
    if (name === undefined || name === 'lo' || length !== '00') continue
    if (destination === '0'.repeat(32)) return name
  }
  return undefined
}

/** Returns the number of processors that this process may use, and of all present ones. */
export const processorCounts = (): { readonly usable: number; readonly present: number } => ({
  usable: availableParallelism(),
  present: Math.max(1, cpus().length),
})

/** Returns the cores that the cgroup of this process may use on average; Infinity without a limit. */
export const cpuLimit = (): number => cgroupLimit(readText, 'cpu')

/** Returns the soft limit of open files; undefined where it cannot be read. */
export const openFileLimit = (): number | undefined => {
  const limit = /^Max open files\s+(\d+|unlimited)/m.exec(readText('/proc/self/limits'))?.[1]
  if (limit === undefined) return undefined
  return limit === 'unlimited' ? Number.MAX_SAFE_INTEGER : Number(limit)
}

/** Returns the number of open files of this process; undefined where it cannot be read. */
export const openFileCount = (): number | undefined => {
  try {
    return readdirSync('/proc/self/fd').length - 1 // reading the directory opens one itself
  } catch {
    return undefined
  }
}

/** Returns the paths at which something is mounted. Linux writes white space in them as octal escapes. */
export const mountPoints = (): string[] =>
  readText('/proc/self/mountinfo')
    .split('\n')
    .flatMap((line) => line.split(' ')[4] ?? [])

const isLinkLocal = (address: string): boolean => /^fe[89ab]/i.test(address)

/** Returns an empty text for a file that cannot be read. */
export const readText = (path: string): string => {
  try {
    return readFileSync(path, 'utf8')
  } catch {
    return '' // not Linux
  }
}
