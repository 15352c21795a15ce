// The leader's view of one peer's log, and flow control towards that peer (etcd-io/raft tracker/progress.go). leader.ts
// updates it from responses, and replication.ts consults it before each append. `match` is what the peer has
// acknowledged, and decides commits. `next` is where the next append starts, and is only a guess.
//
// - probe: it is unknown where the logs agree. The leader sends one append and waits, since more might all be rejected.
// - replicate: the logs agree. The leader advances `next` as it sends, until the window (inflights.ts) is full.
// - snapshot: the leader cannot send the entries that the peer needs. Appends pause while a snapshot travels.
//
//   from               to          when
//   probe              replicate   an append is acknowledged
//   replicate          probe       an append is rejected, or the peer is unreachable
//   probe, replicate   snapshot    entry `next` cannot be sent, from memory or from storage
//   snapshot           probe       the transport reports the end of the transfer
//   snapshot           replicate   an acknowledgement shows that the peer has reached the log in memory
//
// The leader recovers from a lost append like this:
//
//   event                                   state       match   next
//   30 is acknowledged                      replicate   30      31
//   sends 31-33, which is lost              replicate   30      34
//   sends 34-35, and then 36                replicate   30      37
//   the append after 33 is rejected         probe       30      31
//   sends 31-36, and pauses                 probe       30      31
//   the append after 35 is rejected         probe       30      31     ignored: it does not answer the probe
//   36 is acknowledged                      replicate   36      37

import { index as toIndex, invariant } from '../../base/index.ts'
import type { Index } from '../../base/index.ts'
import { Inflights } from './inflights.ts'
import type { Entry } from './pb.ts'
import type { EntryRead } from './settings.ts'

/** probe: one append at a time. replicate: pipelined appends. snapshot: no appends until the transfer ends. */
export type ProgressState = 'probe' | 'replicate' | 'snapshot'

/** Kind of append to send at the next flush. */
export const WantsAppend = {
  no: 0,
  /** Send an append only when there are entries. */
  entries: 1,
  /** Send an append even without entries: to probe, to detect lost appends, or to tell the commit index. */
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
  /** Set at each regular heartbeat. The next heartbeat response then makes the leader check for lost appends. */
  repeatDue = false
  isLearner: boolean
  /** The peer has announced that it serves reads while it is a learner. */
  servesReads = false
  /** Set while this read replica is being sent the rest of the log. Its appends are not held back meanwhile. */
  isFeeding = false
  wantsAppend: WantsAppend = WantsAppend.no
  /** The running read of old entries from storage for this peer. `fetched` holds those read but not yet sent. */
  reading: EntryRead | undefined = undefined
  fetched: Entry[] = []
  /** The peer was sent a snapshot or entries from storage, and has not reached the entries in memory since. */
  isCatchingUp = false
  /** Highest commit index sent; keeps empty appends from repeating it. */
  #sentCommit: Index = toIndex(0)
  /** Whether a snapshot was sent since the peer was last in the replicate state. */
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
    // After a snapshot, start with a small window: the whole backlog would flood a peer that has just installed it.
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

  /**
   * Forgets what the peer has acknowledged, as a new leader does. The peer may return with an older log, and would exit
   * at a commit index beyond its end.
   */
  forget(lastIndex: Index): void {
    this.match = toIndex(0)
    if (this.state === 'snapshot') return
    this.becomeProbe()
    this.next = toIndex(lastIndex + 1)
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
   * Moves `next` back after the peer rejected the append that follows index `rejected`. `hint` is the highest index
   * where the logs may still agree. Returns false for a stale rejection: the peer has acknowledged that index since, or
   * the rejection does not answer the current probe.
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
