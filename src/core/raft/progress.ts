// The leader's view of one peer's log, and flow control towards that peer (etcd-io/raft tracker/progress.go).
//
//              ack                          `next` is not sent from storage
//   probe ------------> replicate ------------------> snapshot
//     ^                     |                            |
//     +---------------------+----------------------------+
//        rejection, unreachable         reported result (an ack that reconnects goes straight to replicate)

import { index as toIndex, invariant } from '../../base/index.js'
import type { Index } from '../../base/index.js'
import { Inflights } from './inflights.js'
import type { Entry } from './pb.js'
import type { EntryRead } from './settings.js'

/** probe: one append at a time. replicate: pipelined appends. snapshot: no appends until the transfer ends. */
export type ProgressState = 'probe' | 'replicate' | 'snapshot'

/** Kind of append to send at the next flush. */
export const WantsAppend = {
  no: 0,
  /** Send an append only when there are entries. */
  entries: 1,
  /** An empty one too: to find the match, to repair a lost window or to tell the commit index. */
  always: 2,
} as const
export type WantsAppend = (typeof WantsAppend)[keyof typeof WantsAppend]

export class Progress {
  state: ProgressState = 'probe'
  /**
   * Match is the index up to which the peer's log is known to match the leader's and to be durable. Invariant: match <
   * next.
   */
  match: Index = toIndex(0)
  next: Index
  /** Index of the snapshot being sent; 0 outside the snapshot state. */
  pendingSnapshot: Index = toIndex(0)
  /** Whether the peer was heard from since the last quorum check. */
  recentActive = false
  /** Ticks since the peer was last heard from. */
  silentTicks = 0
  /** Holds back appends until an acknowledgement, a rejection or a heartbeat response. */
  paused = false
  /** A regular heartbeat was sent and is not yet answered. */
  repeatDue = false
  isLearner: boolean
  /** The peer has announced that it serves reads while it is a learner. */
  servesReads = false
  /** Appends to this read replica are not held back until it was sent the whole log. */
  isFeeding = false
  wantsAppend: WantsAppend = WantsAppend.no
  /** The read from storage that is under way, and the unsent entries of the last one. */
  reading: EntryRead | undefined = undefined
  fetched: Entry[] = []
  /** The peer was sent a snapshot or entries from storage, and has not reached the entries in memory since. */
  isCatchingUp = false
  /** Highest commit index sent; keeps empty appends from repeating it. */
  #sentCommit: Index = toIndex(0)
  /** A snapshot was sent, and the appends after it have not been pipelined yet. */
  #isBehindSnapshot = false
  readonly inflights: Inflights

  constructor(next: Index, isLearner: boolean, maxInflightMessages: number, maxInflightBytes: number) {
    this.next = next
    this.isLearner = isLearner
    this.inflights = new Inflights(maxInflightMessages, maxInflightBytes)
  }

  becomeProbe(): void {
    const afterSnapshot = this.state === 'snapshot' ? this.pendingSnapshot + 1 : 0
    this.#enter('probe')
    this.next = toIndex(Math.max(this.match + 1, afterSnapshot))
    this.#sentCommit = toIndex(Math.min(this.#sentCommit, this.next - 1))
  }

  becomeReplicate(): void {
    this.#enter('replicate')
    this.next = toIndex(this.match + 1)
    // All entries after the snapshot are waiting, and the peer has only just installed it: start small.
    this.inflights.reset(this.#isBehindSnapshot)
    this.#isBehindSnapshot = false
  }

  becomeSnapshot(snapshotIndex: Index): void {
    this.#enter('snapshot')
    this.#isBehindSnapshot = true
    this.isCatchingUp = true
    this.pendingSnapshot = snapshotIndex
    this.next = toIndex(snapshotIndex + 1)
    this.#sentCommit = snapshotIndex
  }

  get isReadReplica(): boolean {
    return this.servesReads && this.isLearner
  }

  get isPaused(): boolean {
    return this.state === 'snapshot' || this.paused
  }

  /** Records an append of `count` entries with `bytes` of payload. */
  sent(count: number, bytes: number): void {
    if (this.state === 'replicate') {
      if (count > 0) {
        this.next = toIndex(this.next + count)
        this.inflights.add(toIndex(this.next - 1), bytes)
      }
      this.paused = this.inflights.full
    } else if (count > 0) {
      this.paused = true
    }
  }

  sentCommit(commit: Index): void {
    this.#sentCommit = commit
  }

  /** Reports whether an append without entries could still raise the peer's commit index to `commit`. */
  canRaiseCommit(commit: Index): boolean {
    return commit > this.#sentCommit && this.#sentCommit < this.next - 1
  }

  /** Handles an acknowledgement; false when it is outdated. */
  maybeUpdate(acked: Index): boolean {
    if (acked <= this.match) return false
    this.match = acked
    if (this.next <= acked) this.next = toIndex(acked + 1)
    this.paused = false
    return true
  }

  /**
   * Handles a rejection of the append after `rejected`; `hint` is the highest index where the logs may still agree.
   * False when the rejection is stale: the peer has acknowledged more since.
   */
  maybeStepBack(rejected: Index, hint: Index): boolean {
    if (this.state === 'replicate') {
      if (rejected <= this.match) return false
      this.next = toIndex(this.match + 1)
      return true
    }
    if (rejected !== this.next - 1) return false
    this.next = toIndex(Math.max(Math.min(rejected, hint + 1), this.match + 1))
    this.#sentCommit = toIndex(Math.min(this.#sentCommit, this.next - 1))
    this.paused = false
    return true
  }

  #enter(state: ProgressState): void {
    invariant(this.match < this.next, 'match % is not below next %', this.match, this.next)
    this.state = state
    this.paused = false
    this.fetched = []
    this.pendingSnapshot = toIndex(0)
    this.inflights.reset()
  }
}
