// Finds the process at the other end of a loopback connection. Linux shows it in two steps: /proc/net/tcp has the
// socket's inode, /proc/PID/fd the inodes that a process holds. So one proxy per member can identify its peers without
// help from the servers. All calls are synchronous: on a busy machine each turn of a worker thread takes its time, and
// members give up.
import { readdirSync, readFileSync, readlinkSync } from 'node:fs'

const ESTABLISHED = '01'

/** Returns the one of `pids` with a socket from `port` to `proxyPort` on 127.0.0.1; undefined when there is none. */
export const socketOwner = (port: number, proxyPort: number, pids: readonly number[]): number | undefined => {
  const inode = inodeOf(readFileSync('/proc/net/tcp', 'latin1'), port, proxyPort)
  return inode === undefined ? undefined : pids.find((pid) => holds(pid, `socket:[${inode}]`))
}

/** `table` is the content of /proc/net/tcp. */
export const inodeOf = (table: string, localPort: number, remotePort: number): string | undefined => {
  const sought = `${address(localPort)} ${address(remotePort)} ${ESTABLISHED} `
  const at = table.indexOf(sought)
  if (at < 0) return undefined
  const line = table.slice(at, table.indexOf('\n', at))
  // Columns after the addresses and the state: queues, timer, retransmits, uid, timeout, inode.
  const inode = line.slice(sought.length).trim().split(/\s+/)[5]
  return inode === '0' ? undefined : inode
}

/** Formats 127.0.0.1 and a port like the kernel: bytes of the address in host order. */
const address = (port: number): string => `0100007F:${port.toString(16).toUpperCase().padStart(4, '0')}`

const holds = (pid: number, wanted: string): boolean => {
  const directory = `/proc/${pid}/fd`
  try {
    return readdirSync(directory).some((name) => linkOf(`${directory}/${name}`) === wanted)
  } catch {
    return false // the process is gone
  }
}

const linkOf = (path: string): string => {
  try {
    return readlinkSync(path)
  } catch {
    return '' // closed meanwhile
  }
}
