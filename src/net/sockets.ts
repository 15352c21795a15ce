// The plain sockets of a server, behind an interface so that a simulated network can replace them.

import { type NetConnectOpts, type Server, type ServerOpts, type Socket, connect, createServer } from 'node:net'
import { withTcpProbes } from '../host/index.ts'

export interface Sockets {
  createServer(options: ServerOpts, onConnection: (socket: Socket) => void): Server
  connect(target: NetConnectOpts): Socket
}

/** Real sockets. Every connection gets TCP keep-alive probes, as in etcd. */
export const systemSockets: Sockets = {
  createServer: (options, onConnection) => createServer(options, (socket) => onConnection(withTcpProbes(socket))),
  connect: (target) => withTcpProbes(connect(target)),
}
