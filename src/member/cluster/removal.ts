// Stops a member that was removed from its cluster, so that no client reads its outdated data (etcd
// server/etcdserver/server.go).

import type { Clock, Logger, Timer } from '../../env/index.ts'

/** Time for which a member continues after applying its own removal, so that the others learn of the commit. */
const DELAY_MS = 1000

export class RemovalShutdown {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #onRemoved: () => void
  #timer: Timer | undefined
  #told = false

  /** `onRemoved` is called once. */
  constructor(options: { clock: Clock; logger: Logger; onRemoved: () => void }) {
    this.#clock = options.clock
    this.#logger = options.logger
    this.#onRemoved = options.onRemoved
  }

  /** Whether this member has to stop, or is stopping, because it was removed. */
  get isKnown(): boolean {
    return this.#told || this.#timer !== undefined
  }

  /** Called when this member applies its own removal. It stops after `DELAY_MS`. */
  onApplied(): void {
    this.#timer ??= this.#clock.after(DELAY_MS, () => this.onTold())
  }

  /** Other members reported the removal; this member's log may never contain it. */
  onTold(): void {
    if (this.#told) return
    this.#told = true
    this.#logger.warn('server error', { error: 'the member has been permanently removed from the cluster' })
    this.#logger.warn('data-dir used by this member must be removed')
    this.#onRemoved()
  }

  close(): void {
    this.#timer?.cancel()
    this.#told = true
  }
}
