// Schedules the work of the peer links: one flush for all messages that a callback has queued, and periodic checks.

import type { MemberId } from '../../base/index.ts'
import type { Timer } from '../../env/index.ts'
import type { PeerContext } from './context.ts'
import { PEER_LIMITS } from './limits.ts'

/** A longer gap between two checks means that this process was stalled. That time does not count towards timeouts. */
const OWN_PAUSE_MS = 1000

export interface LinkOwner {
  /** Sends everything that is queued. */
  flush(): void
  /** Checks all links. `pausedMs`: time for which this process was stalled, and neither read nor sent anything. */
  check(nowMs: number, pausedMs: number): void
  /** Tells Raft that messages to the member may have been lost. */
  reportUnreachable(id: MemberId): void
}

export class LinkDriver {
  readonly #context: PeerContext
  readonly #owner: LinkOwner
  readonly #unreachable = new Set<MemberId>()
  #timer: Timer | undefined
  #checkedMs = 0
  #isFlushDue = false
  #isClosed = false

  constructor(context: PeerContext, owner: LinkOwner) {
    this.#context = context
    this.#owner = owner
  }

  open(): void {
    this.#checkedMs = this.#context.nowMs()
    this.#timer = this.#context.options.clock.every(PEER_LIMITS.checkMs, () => this.#check())
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  /** Flushes at the end of the current callback. */
  schedule(): void {
    if (this.#isFlushDue) return
    this.#isFlushDue = true
    this.#context.options.clock.afterCallback(this.#flush)
  }

  /** Reports the member as unreachable with the next flush. Repeated calls until then make one report. */
  noteUnreachable(id: MemberId): void {
    this.#unreachable.add(id)
    this.schedule()
  }

  readonly #flush = (): void => {
    this.#isFlushDue = false
    if (this.#isClosed) return
    this.#owner.flush()
    if (this.#unreachable.size === 0) return
    const unreachable = [...this.#unreachable]
    this.#unreachable.clear()
    for (const id of unreachable) this.#owner.reportUnreachable(id)
  }

  #check(): void {
    const nowMs = this.#context.nowMs()
    const sinceMs = nowMs - this.#checkedMs
    this.#checkedMs = nowMs
    this.#owner.check(nowMs, sinceMs > OWN_PAUSE_MS ? sinceMs : 0)
  }
}
