// The plain sockets of a server, behind an interface so that a simulated network can replace them.

import { type NetConnectOpts, type Server, type ServerOpts, type Socket, connect, createServer } from 'node:net'

export interface Sockets {
  createServer(options: ServerOpts, onConnection: (socket: Socket) => void): Server
  connect(target: NetConnectOpts): Socket
}

export const systemSockets: Sockets = { createServer, connect }
