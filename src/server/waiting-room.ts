import { WaitingRoom } from '../env/index.js'
import type { MemoryBudget } from './memory/memory-budget.js'

/** Waiting calls borrow the clients' memory as watchers do, which leaves some for streams and connections. */
export function waitingRoomIn(budget: MemoryBudget): WaitingRoom {
  const room = new WaitingRoom(() => budget.hasRoomFor('watcher'))
  budget.meter('connections', () => room.heldBytes)
  return room
}
