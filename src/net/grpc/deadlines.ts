// A timing wheel for the deadlines of all calls of a server. It needs one timer, and adds and removes in constant time.

import { type Clock, type Timer, type TaskQueue, schedulerOf } from '../../env/index.ts'
import { GRPC_LIMITS } from './limits.ts'

const TICK_MS = GRPC_LIMITS.deadlineTickMs
/** Number of slots in the wheel. A deadline more than one rotation (10 s) away stays in its slot until it is due. */
const SLOTS = 1024

export interface DeadlineOwner {
  onDeadline(): void
}

/** One deadline; held by its call, linked into the wheel. */
export class Deadline {
  /** Time on the clock's monotonic scale. */
  readonly atMs: number
  readonly owner: DeadlineOwner
  previous: Deadline | undefined = undefined
  next: Deadline | undefined = undefined
  slot = -1

  constructor(atMs: number, owner: DeadlineOwner) {
    this.atMs = atMs
    this.owner = owner
  }
}

export class Deadlines {
  readonly #clock: Clock
  readonly #tasks: TaskQueue
  readonly #slots: (Deadline | undefined)[] = new Array<Deadline | undefined>(SLOTS).fill(undefined)
  #count = 0
  /** The last tick whose slot was processed. */
  #tick = 0
  #timer: Timer | undefined

  constructor(clock: Clock) {
    this.#clock = clock
    this.#tasks = schedulerOf(clock).queue('request')
  }

  get count(): number {
    return this.#count
  }

  add(deadline: Deadline): void {
    if (this.#timer === undefined) {
      this.#tick = Math.floor(this.#clock.monotonicMs() / TICK_MS) - 1
      this.#timer = this.#clock.every(TICK_MS, () => this.#onTick())
    }
    const slot = Math.floor(deadline.atMs / TICK_MS) % SLOTS
    const head = this.#slots[slot]
    deadline.slot = slot
    deadline.next = head
    if (head !== undefined) head.previous = deadline
    this.#slots[slot] = deadline
    this.#count++
  }

  /** Cancels a deadline. Idempotent. */
  remove(deadline: Deadline): void {
    const { slot, previous, next } = deadline
    if (slot === -1) return
    if (previous === undefined) this.#slots[slot] = next
    else previous.next = next
    if (next !== undefined) next.previous = previous
    deadline.slot = -1
    deadline.previous = undefined
    deadline.next = undefined
    this.#count--
  }

  close(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }

  /** Processes a slot once its tick is over, so nothing fires early. */
  #onTick(): void {
    const nowMs = this.#clock.monotonicMs()
    const over = Math.floor(nowMs / TICK_MS) - 1
    const first = Math.max(this.#tick + 1, over - SLOTS + 1)
    this.#tick = Math.max(this.#tick, over)
    const due: Deadline[] = []
    for (let tick = first; tick <= over; tick++) {
      for (let entry = this.#slots[tick % SLOTS]; entry !== undefined; entry = entry.next) {
        if (entry.atMs <= nowMs) due.push(entry)
      }
    }
    this.#fire(due, 0)
  }

  /**
   * Fires `due` from `start` on, a limited number per turn, so that many calls expiring together do not block the loop.
   */
  #fire(due: readonly Deadline[], start: number): void {
    const end = Math.min(due.length, start + GRPC_LIMITS.deadlinesPerTurn)
    for (let i = start; i < end; i++) {
      const entry = due[i]!
      if (entry.slot === -1) continue // removed meanwhile
      this.remove(entry)
      entry.owner.onDeadline()
    }
    if (end < due.length) this.#tasks.soon(() => this.#fire(due, end))
    if (this.#count === 0) this.close()
  }
}
