// The plain sockets of a server, behind an interface so that a simulated network can replace them.

import { type NetConnectOpts, type Server, type ServerOpts, type Socket, connect, createServer } from 'node:net'
import { withTcpProbes } from '../host/index.js'

/** Length of a listen queue. The system lowers it to its own maximum, which Go uses too; Node.js would take 511. */
export const LISTEN_BACKLOG = 2 ** 31 - 1

export interface Sockets {
  createServer(options: ServerOpts, onConnection: (socket: Socket) => void): Server
  connect(target: NetConnectOpts): Socket
}

/** All their connections have etcd's keep-alive probes. */
export const systemSockets: Sockets = {
  createServer: (options, onConnection) => createServer(options, (socket) => onConnection(withTcpProbes(socket))),
  connect: (target) => withTcpProbes(connect(target)),
}
