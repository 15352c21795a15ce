// Bounds the full snapshots that are taken because users, roles or authentication have changed. Only a snapshot has the
// password hashes: no other call of etcd's API returns them.
//
// The load is bounded by a rest after each such snapshot. The space is bounded by removing one when the next is stored,
// not by taking fewer, since the newest state would then have deleted users and old passwords.

/** The rest is this many times as long as the snapshot took, so that they use a fifth of the time at most. */
const REST_FACTOR = 4
/** One snapshot is kept per interval, and no rest is longer. */
const KEEP_EVERY_MS = 600_000
/** Snapshots that are kept in a row after a quiet time. */
const BURST = 10

export interface SavedSnapshot {
  readonly name: string
  readonly isEnabled: boolean
}

export class AuthSnapshots {
  #restUntilMs = -Infinity
  /** Time at which a whole burst may be kept again. */
  #refilledMs = -Infinity
  /** Newest snapshot, if the next one may replace it. */
  #last: SavedSnapshot | undefined
  /** Whether authentication is enabled in the snapshot before `#last`. */
  #wasEnabled = false

  isResting(nowMs: number): boolean {
    return nowMs < this.#restUntilMs
  }

  /** Notes a snapshot that was taken for another reason. It stays, and so does the one before. */
  noteOther({ isEnabled }: SavedSnapshot): void {
    this.#last = undefined
    this.#wasEnabled = isEnabled
  }

  /** Notes a snapshot for a change of users, and returns the name of an earlier one to remove. */
  note(saved: SavedSnapshot, startMs: number, nowMs: number): string | undefined {
    this.#restUntilMs = nowMs + Math.min(KEEP_EVERY_MS, REST_FACTOR * (nowMs - startMs))
    const last = this.#last
    this.#last = saved
    if (last === undefined) return undefined
    if (this.#refilledMs - nowMs <= (BURST - 1) * KEEP_EVERY_MS) {
      this.#refilledMs = Math.max(this.#refilledMs, nowMs) + KEEP_EVERY_MS
    } else if (this.#wasEnabled || !last.isEnabled) return last.name
    // The first snapshot after `auth enable` always stays. A restore to its time would otherwise expose the keys.
    this.#wasEnabled = last.isEnabled
    return undefined
  }

  /** Takes the longest rest, because a snapshot could not be removed, and further ones would fill the store. */
  noteUnremoved(nowMs: number): void {
    this.#restUntilMs = nowMs + KEEP_EVERY_MS
  }
}
