// TCP keep-alive probes as Go sends them. Node.js sets only the idle time, and then sends ten probes one second apart:
// an outage of ten seconds would end an idle connection.

import type { Socket } from 'node:net'
import { setTcpProbes } from './libc.ts'

/** Idle time before the first probe. etcd uses this value for accepted connections and for those to its peers. */
const IDLE_MS = 30_000
/** Go's defaults for the interval and the number of probes. */
const INTERVAL_MS = 15_000
const COUNT = 9
/** Total duration of the ten probes that Node.js sends by default. */
const NODE_PROBES_MS = 10_000

/**
 * Enables TCP keep-alive after `idleMs` without traffic. The socket may still be connecting; a Unix socket is left
 * alone. If the probe interval cannot be set, the idle time is extended, so that the connection ends no sooner than in
 * Go.
 */
export function withTcpProbes<S extends Socket>(socket: S, idleMs = IDLE_MS, setProbes = setTcpProbes): S {
  const enable = (): void => {
    if (socket.remotePort === undefined) return
    socket.setKeepAlive(true, idleMs)
    const fd = (socket as { _handle?: { fd?: number } | null })._handle?.fd ?? -1
    if (fd < 0 || !setProbes(fd, INTERVAL_MS / 1000, COUNT))
      socket.setKeepAlive(true, idleMs + COUNT * INTERVAL_MS - NODE_PROBES_MS)
    // Ignore later calls: an HTTP agent makes one whenever it pools the connection, which would reset the probes.
    socket.setKeepAlive = () => socket
  }
  if (socket.connecting) socket.once('connect', enable)
  else enable()
  return socket
}
