// Asks the memory budget on behalf of clients, and counts its refusals.

import { WaitingRoom } from '../env/index.js'
import type { ServerEnvironment } from './environment.js'

export type RoomEnvironment = Pick<ServerEnvironment, 'memory' | 'metrics'>

/** Waiting calls borrow as watchers do, which leaves some memory for streams and connections. */
const KINDS = {
  watchers: 'watcher',
  reads: 'watcher',
  logins: 'watcher',
  streams: 'stream',
  connections: 'connection',
} as const

/** Returns a function that reports whether there is memory for one more of `resource`. */
export function roomCheck({ memory, metrics }: RoomEnvironment, resource: keyof typeof KINDS): () => boolean {
  let refused = 0
  return () => {
    if (memory.hasRoomFor(KINDS[resource])) return true
    if (refused++ === 0) {
      const help = 'Requests that a limit has refused.'
      metrics.seriesFrom('quorate_limit_refused_total', help, 'counter', ['rule', 'resource'], () => [
        [['memory', resource], refused],
      ])
    }
    return false
  }
}

export function waitingRoomFor(env: RoomEnvironment, resource: 'reads' | 'logins'): WaitingRoom {
  const room = new WaitingRoom(roomCheck(env, resource))
  env.memory.meter('connections', () => room.heldBytes)
  return room
}
