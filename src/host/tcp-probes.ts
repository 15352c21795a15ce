// TCP keep-alive probes as Go sends them. Node.js sets only the idle time, and then sends ten probes one second apart:
// an outage of ten seconds would end an idle connection.

import type { Socket } from 'node:net'
import { setTcpProbes } from './libc.js'

/** etcd's idle time on its ports and for its peers. */
const IDLE_MS = 30_000
/** Go's defaults. */
const INTERVAL_MS = 15_000
const COUNT = 9
/** Time that the probes of Node.js take. */
const NODE_PROBES_MS = 10_000

/**
 * Probes the connection after `idleMs` without traffic; it may still be connecting. Does nothing for a socket file.
 * Where the interval cannot be set, the probes of Node.js begin so late that they end when Go's would.
 */
export function withTcpProbes<S extends Socket>(socket: S, idleMs = IDLE_MS, setProbes = setTcpProbes): S {
  const enable = (): void => {
    if (socket.remotePort === undefined) return
    socket.setKeepAlive(true, idleMs)
    const fd = (socket as { _handle?: { fd?: number } | null })._handle?.fd ?? -1
    if (fd < 0 || !setProbes(fd, INTERVAL_MS / 1000, COUNT))
      socket.setKeepAlive(true, idleMs + COUNT * INTERVAL_MS - NODE_PROBES_MS)
    // An HTTP agent would restore the probes of Node.js whenever it keeps the connection.
    socket.setKeepAlive = () => socket
  }
  if (socket.connecting) socket.once('connect', enable)
  else enable()
  return socket
}
