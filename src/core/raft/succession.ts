// Replaces a leader that is gone or silent without a random wait (docs/internals/consensus.md).
//
// A follower that suspects its leader grants votes, and asks for pre-votes when its turn has come. It stays a follower
// of that leader until a quorum agrees, so a wrong suspicion changes nothing. The rules of votes are those of
// candidate.ts: this file decides only when to ask, and when to answer.

import type { MemberId } from '../../base/index.js'
import type { Rank } from '../../env/index.js'
import type { RaftLog } from './log.js'
import type { Message } from './pb.js'
import type { RaftConfig } from './settings.js'
import type { SuspicionCause } from './trace.js'

/** Ticks that a member leaves to a better candidate, besides its own turn. They cover its sync and a round trip. */
const GIVE_WAY_TICKS = 3

export const EQUAL_RANK: Rank = { priority: 0, electionMs: 0 }

/** Sorts the higher priority first, and then the shorter election timeout: a long one keeps an etcd from leading. */
export const compareRanks = (a: Rank, b: Rank): number => b.priority - a.priority || a.electionMs - b.electionMs

type SuspicionConfig = Pick<RaftConfig, 'id' | 'electionTicks' | 'rankOf' | 'isSlow'>

export class Suspicion {
  readonly cause: SuspicionCause
  readonly #leader: MemberId
  /** Ticks that this voter leaves to those that campaign before it, one for each. */
  readonly #turn: number
  readonly #self: MemberId
  readonly #rankOf: (id: MemberId) => Rank
  /** Members whose first request has been weighed. Later ones get a plain answer: their sender may be unable to win. */
  readonly #met = new Set<MemberId>()
  readonly #patienceTicks: number
  #ticks = 0
  #waitTicks: number

  /** `voters` are the reachable ones, without the leader. */
  constructor(cause: SuspicionCause, leader: MemberId, voters: readonly MemberId[], config: SuspicionConfig) {
    const { id: self, rankOf = () => EQUAL_RANK } = config
    this.cause = cause
    this.#leader = leader
    this.#self = self
    this.#rankOf = rankOf
    const ahead = voters.filter((id) => this.#precedes(id, self))
    // The others do not know that this log is slow. They wait for its usual turn, and then take theirs.
    const slowTicks = config.isSlow?.() === true ? voters.length + 1 : 0
    // A voter with a shorter timeout has asked long ago, and asks again only at its random timeout.
    const isLate = cause === 'silent' && ahead.some((id) => rankOf(id).electionMs < rankOf(self).electionMs)
    const delayTicks = slowTicks + (isLate ? config.electionTicks : 0)
    this.#turn = ahead.length + delayTicks
    // The first tick may come at once.
    this.#waitTicks = this.#turn === 0 ? 0 : this.#turn + 1
    this.#patienceTicks = voters.length + 2 + delayTicks
  }

  /** Whether this member asks for pre-votes, at every tick. */
  get isAsking(): boolean {
    return this.#waitTicks === 0
  }

  /** Whether every voter has had its turn. A random timeout that ends earlier would split the votes. */
  get isSpent(): boolean {
    return this.#ticks > this.#patienceTicks
  }

  tick(): void {
    this.#ticks++
    if (this.#waitTicks > 0) this.#waitTicks--
  }

  /** Weighs the pre-vote request of another member, so that only one of the two goes on. */
  meet(log: RaftLog, { from, logTerm, index }: Message): 'answer' | 'ignore' | 'answer and ask' {
    if (this.#met.has(from)) return 'answer'
    this.#met.add(from)
    const lead = logTerm - log.lastTerm || index - log.lastIndex
    if (lead < 0) {
      this.#waitTicks = 0
      return 'answer and ask'
    }
    if (lead === 0 && this.isAsking && this.#precedes(this.#self, from)) return 'ignore'
    this.#waitTicks = this.#turn + GIVE_WAY_TICKS
    return 'answer'
  }

  /** The order is that of the ranks, and then that of the IDs, beginning after the leader's. */
  #precedes(a: MemberId, b: MemberId): boolean {
    const order = compareRanks(this.#rankOf(a), this.#rankOf(b))
    if (order !== 0) return order < 0
    return a > this.#leader === b > this.#leader ? a < b : a > b
  }
}
