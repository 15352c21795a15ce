// Finds the process at the other end of a loopback connection. Linux shows it in two steps: /proc/net/tcp has the
// socket's inode, /proc/PID/fd the inodes that a process holds. So one proxy per member can identify its peers without
// help from the servers. All calls are synchronous: on a busy machine each turn of a worker thread takes its time, and
// members give up.
import { readdirSync, readFileSync, readlinkSync } from 'node:fs'

const ESTABLISHED = '01'

/**
 * Keeps its last reading of /proc, which also shows the connections that wait to be accepted. With a reading for each
 * of them, a busy machine accepts more slowly than restarted members time out and dial again, and none ever connects.
 */
export class SocketOwners {
  #table = ''
  /** The descriptor of each socket, by the text of its link. */
  #descriptors = new Map<string, { pid: number; path: string }>()

  /** Returns the one of `pids` with a socket from `port` to `proxyPort` on 127.0.0.1; undefined when there is none. */
  find(port: number, proxyPort: number, pids: readonly number[]): number | undefined {
    const known = this.#lookUp(port, proxyPort)
    if (known !== undefined) return known
    this.#table = readFileSync('/proc/net/tcp', 'latin1')
    this.#descriptors = new Map(
      pids.flatMap((pid) => descriptorsOf(pid).map((path) => [linkOf(path), { pid, path }] as const)),
    )
    return this.#lookUp(port, proxyPort)
  }

  #lookUp(port: number, proxyPort: number): number | undefined {
    const link = `socket:[${inodeOf(this.#table, port, proxyPort)}]`
    const found = this.#descriptors.get(link)
    // Another process may have got the port of a socket that was closed since.
    return found !== undefined && linkOf(found.path) === link ? found.pid : undefined
  }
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

const descriptorsOf = (pid: number): string[] => {
  const directory = `/proc/${pid}/fd`
  try {
    return readdirSync(directory).map((name) => `${directory}/${name}`)
  } catch {
    return [] // the process is gone
  }
}

const linkOf = (path: string): string => {
  try {
    return readlinkSync(path)
  } catch {
    return '' // closed meanwhile
  }
}
