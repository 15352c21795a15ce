// Lets a serializable read wait briefly for a revision that this member lacks. The client may have just seen that
// revision at another member.
//
// The read passes the read barrier once. After that, a revision that is still missing did not exist when the call
// began.
//
// Rejected: waiting for the local commit index (applied-waits.ts), which a follower often learns after the client has
// its response; and waiting for the revision itself, which makes every read of a wrong revision take the whole limit.

import type { Clock, Timer } from '../../env/index.ts'
import type { ReadWaiter } from '../api.ts'

/**
 * Limit of the wait. It is below the 400 ms after which the Node.js client suspects a member of being unresponsive
 * (client/failover/probes.ts).
 */
export const BRIEF_WAIT_MS = 250

/** Lets a read continue when the barrier has passed or failed, or after `BRIEF_WAIT_MS`, whichever comes first. */
export class BriefWait implements ReadWaiter {
  readonly #clock: Clock
  /** Cleared when the read continues, because the barrier may keep this object until the request timeout. */
  #read: Pick<ReadWaiter, 'onReady'> | undefined
  #timer: Timer | undefined

  constructor(clock: Clock, read: Pick<ReadWaiter, 'onReady'>) {
    this.#clock = clock
    this.#read = read
  }

  open(): this {
    this.#timer = this.#clock.after(BRIEF_WAIT_MS, () => this.onReady())
    return this
  }

  onReady(): void {
    const read = this.#read
    this.#read = undefined
    this.#timer?.cancel()
    read?.onReady()
  }

  onFailed(): void {
    this.onReady()
  }
}
