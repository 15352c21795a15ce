// Requests that wait until the state machine has applied an index.

import { WAITING_CALL_BYTES, type WaitingCallMemory } from '../../../env/index.ts'

/** Ends a wait. `isApplied` is false if the caller gave up, or `close` was called. */
type Settle = (isApplied: boolean) => void

export class IndexWaits {
  readonly #waitingMemory: WaitingCallMemory
  /** The waiters, by the index that they wait for. All of these indexes are above the applied one. */
  readonly #waits = new Map<number, Set<Settle>>()
  #appliedIndex = 0

  constructor(waitingMemory: WaitingCallMemory) {
    this.#waitingMemory = waitingMemory
  }

  get appliedIndex(): number {
    return this.#appliedIndex
  }

  applied(index: number): void {
    const before = this.#appliedIndex
    this.#appliedIndex = index
    if (this.#waits.size === 0) return
    if (index - before <= this.#waits.size) for (let each = before + 1; each <= index; each++) this.#settle(each, true)
    else for (const each of this.#waits.keys()) if (each <= index) this.#settle(each, true)
  }

  /**
   * Resolves with true once `index` is applied. Resolves with false if the memory for waiting requests is used up,
   * `gaveUp` aborts, or `close` is called.
   */
  wait(index: number, gaveUp: AbortSignal | undefined): Promise<boolean> {
    if (gaveUp?.aborted === true || !this.#waitingMemory.hasRoom()) return Promise.resolve(false)
    return new Promise((resolve) => {
      const waits = this.#waits.get(index) ?? new Set()
      const settle: Settle = (isApplied) => {
        gaveUp?.removeEventListener('abort', onGivenUp)
        waits.delete(settle)
        if (waits.size === 0) this.#waits.delete(index)
        this.#waitingMemory.leave(WAITING_CALL_BYTES)
        resolve(isApplied)
      }
      const onGivenUp = (): void => settle(false)
      gaveUp?.addEventListener('abort', onGivenUp)
      this.#waitingMemory.enter(WAITING_CALL_BYTES)
      this.#waits.set(index, waits.add(settle))
    })
  }

  close(): void {
    for (const index of this.#waits.keys()) this.#settle(index, false)
  }

  #settle(index: number, isApplied: boolean): void {
    for (const settle of this.#waits.get(index) ?? []) settle(isApplied)
  }
}
