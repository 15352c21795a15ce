// TCP keep-alive probes as Go sends them. By default, Node.js sends ten probes one second apart: an outage of ten
// seconds would end an idle connection.

import type { Socket } from 'node:net'

/** Idle time before the first probe. etcd uses this value for accepted connections and for those to its peers. */
const IDLE_MS = 30_000
/** Go's defaults for the interval and the number of probes. */
const INTERVAL_MS = 15_000
const COUNT = 9

/**
 * Enables TCP keep-alive after `idleMs` without traffic. The socket may still be connecting; a Unix socket is left
 * alone.
 */
export function withTcpProbes<S extends Socket>(socket: S, idleMs = IDLE_MS): S {
  const enable = (): void => {
    socket.setKeepAlive({ enable: true, initialDelay: idleMs, interval: INTERVAL_MS, count: COUNT })
    // Ignore later calls: an HTTP agent makes one whenever it pools the connection, which would reset the probes.
    socket.setKeepAlive = () => socket
  }
  if (socket.connecting) socket.once('connect', enable)
  else enable()
  return socket
}
