// Tracks whether this member is in a _replay_: catching up on entries that the cluster committed while it was away.
//
// A replay passes through old states. The store may exceed its quota in one of them, although the cluster has long
// since compacted and defragmented. So a replay raises no NOSPACE alarm. Defragmentations are not in the log, so the
// member runs its own if the replay has left it short of disk space or quota.
//
// A follower that lags only for a moment is not in a replay: its alarm must still stop the writers in time.

import type { Membership } from '../../core/apply/index.ts'
import type { Store } from '../../core/mvcc/index.ts'
import type { RawNode } from '../../core/raft/index.ts'
import type { Clock, Logger } from '../../env/index.ts'
import { raftpb } from '../../proto/index.ts'
import type { SpaceGuard } from '../space-guard.ts'

/** Fraction of the quota from which the store is defragmented after a replay that included a compaction. */
const FULL_FROM = 0.9

export interface CatchUpOptions {
  readonly node: Pick<RawNode, 'role' | 'term' | 'lastIndex' | 'committed' | 'applied'>
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly logger: Logger
  readonly store: Pick<Store, 'allocatedBytes' | 'compactRevision' | 'isCompacting'>
  readonly membership: Pick<Membership, 'size'>
  readonly space: () => Pick<SpaceGuard, 'hasHeadroom' | 'shortenLog'> | undefined
  /**
   * A member counts as having been away after this long without a leader's message, or without all committed entries.
   */
  readonly awayMs: number
  readonly quotaBytes: number
  readonly requestBytesMax: number
  /** Defragments the store. */
  readonly reclaim: () => Promise<void>
  /** Called when `makeRoom` has ended. */
  readonly onRoom: () => void
}

export class CatchUp {
  readonly #options: CatchUpOptions
  /** Last index of the replay; 0 without one. After a start it is Infinity until a leader sends its commit index. */
  #endIndex = 0
  #leaderCommit = 0
  /** When the leader was last heard, and when this log last had all entries that the leader had committed. */
  #heardMs = -Infinity
  #completeMs = -Infinity
  /**
   * Time before which a follower's `tick` does not end the replay. The first messages after a silence may be old ones,
   * whose commit index makes the log look complete.
   */
  #doubtsUntilMs = -Infinity
  /**
   * Compact revision when the replay or its last defragmentation began; undefined if the replay began during a
   * compaction. While the store still has this compact revision, the replay has left nothing to defragment.
   */
  #tidyRevision: number | undefined
  /**
   * `#endIndex` for which `tick` has called `makeRoom`. It does so once, so that later compactions do not prolong a
   * replay.
   */
  #tidiedIndex = 0
  #isMakingRoom = false
  #reclaims = 0

  constructor(options: CatchUpOptions) {
    this.#options = options
    if (options.membership.size !== 1) this.#replayTo(Infinity)
  }

  get endIndex(): number {
    return this.#endIndex
  }

  /** The leader's commit index according to its last append. It may be far beyond the end of this member's log. */
  get leaderCommit(): number {
    return this.#leaderCommit
  }

  get isActive(): boolean {
    return this.#endIndex > 0
  }

  /**
   * Whether this member ignores its quota, during a replay and the defragmentation after it. Its store may then have a
   * size that the cluster has long left behind. The other members enforce the quota meanwhile.
   */
  get waivesQuota(): boolean {
    return this.isActive || this.#reclaims > 0
  }

  get isMakingRoom(): boolean {
    return this.#isMakingRoom
  }

  #hasCompacted(): boolean {
    return this.#options.store.compactRevision !== this.#tidyRevision
  }

  /** Called with each append and heartbeat, before consensus gets it. */
  hear({ type, term, index, commit, entries }: raftpb.Message): void {
    const { node, clock, awayMs } = this.#options
    if (term < node.term) return
    const nowMs = clock.monotonicMs()
    const { lastIndex } = node
    if (nowMs - this.#heardMs > awayMs && this.#endIndex !== Infinity) {
      this.#doubtsUntilMs = nowMs + awayMs
      this.#replayTo(Math.max(1, node.committed, this.#endIndex))
    }
    this.#heardMs = nowMs
    let reached: number = lastIndex
    if (type === raftpb.MessageType.MsgApp) {
      this.#leaderCommit = commit
      const wasAway = nowMs < this.#doubtsUntilMs || nowMs - this.#completeMs > awayMs || lastIndex < this.#endIndex
      const hasMissed = wasAway && commit > Math.min(index, lastIndex)
      if (hasMissed || this.#endIndex === Infinity) this.#replayTo(Math.max(1, commit, node.committed))
      if (index <= lastIndex) reached = index + entries.length
    }
    if (reached >= this.#leaderCommit) this.#completeMs = nowMs
  }

  /** Ends a replay that is over. Called after each applied batch, and periodically. */
  tick(): void {
    if (!this.isActive || this.#isMakingRoom) return
    const { node, clock, space, store, quotaBytes, requestBytesMax } = this.#options
    if (node.role === 'leader') this.#endIndex = Math.min(this.#endIndex, node.lastIndex)
    else if (clock.monotonicMs() < this.#doubtsUntilMs) return
    if (node.applied < this.#endIndex) return
    if (this.#hasCompacted() && space()?.hasHeadroom === false && this.#tidiedIndex !== this.#endIndex) {
      this.#tidiedIndex = this.#endIndex
      return this.makeRoom()
    }
    this.#endIndex = 0
    const isFull = store.allocatedBytes + requestBytesMax >= FULL_FROM * quotaBytes
    if (isFull && this.#hasCompacted()) void this.#reclaim()
  }

  /**
   * Removes the applied entries from the disk. If that leaves too little headroom, and the replay has included a
   * compaction, it also defragments the store. Calls `onRoom` at the end.
   */
  makeRoom(): void {
    this.#isMakingRoom = true
    void this.#freeDisk().then(() => {
      this.#isMakingRoom = false
      this.tick()
      this.#options.onRoom()
    })
  }

  async #freeDisk(): Promise<void> {
    const { space } = this.#options
    await space()?.shortenLog()
    if (this.#hasCompacted() && space()?.hasHeadroom === false) await this.#reclaim()
  }

  #replayTo(index: number): void {
    const { store } = this.#options
    if (!this.isActive) this.#tidyRevision = store.isCompacting ? undefined : store.compactRevision
    this.#endIndex = index
  }

  /** Defragments the store. A failure is only logged. */
  async #reclaim(): Promise<void> {
    const { logger, reclaim, store } = this.#options
    this.#tidyRevision = store.compactRevision
    this.#reclaims++
    logger.info('defragmenting to free the space of replayed history', { 'db-size-bytes': store.allocatedBytes })
    await reclaim().catch((error: unknown) =>
      logger.warn('failed to reclaim disk space', { error, event: 'calls-refused' }),
    )
    this.#reclaims--
  }
}
