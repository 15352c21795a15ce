// The plain sockets of a server, behind an interface so that a simulated network can replace them.

import { type NetConnectOpts, type Server, type ServerOpts, type Socket, connect, createServer } from 'node:net'
import { withTcpProbes } from '../host/index.js'

/** Requested listen backlog. The kernel caps it at its own maximum, which Go uses too. Node's default is only 511. */
export const LISTEN_BACKLOG = 2 ** 31 - 1

export interface Sockets {
  createServer(options: ServerOpts, onConnection: (socket: Socket) => void): Server
  connect(target: NetConnectOpts): Socket
}

/** Real sockets. Every connection gets TCP keep-alive probes, as in etcd. */
export const systemSockets: Sockets = {
  createServer: (options, onConnection) => createServer(options, (socket) => onConnection(withTcpProbes(socket))),
  connect: (target) => withTcpProbes(connect(target)),
}
