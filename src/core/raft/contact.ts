// Measures for how long a node has been out of touch with a quorum. It decides nothing in consensus.
//
// A node is in touch as long as its leader hears from a quorum. During an election, it is in touch as long as it
// receives vote requests or responses from a quorum.

import type { MemberId } from '../../base/index.ts'
import type { Configuration } from './configuration.ts'
import { highestReachedByQuorum } from './quorum.ts'

export class QuorumContact {
  #ticks = 0
  /** Last tick at which this node's leader is known to have heard from a quorum. */
  #ledTick = 0
  /** Tick of the last vote request or response from each member. Cleared when a leader has a quorum again. */
  readonly #votedTicks = new Map<MemberId, number>()

  tick(): void {
    this.#ticks++
  }

  /** Records that the leader, which may be this node, heard from a quorum `ticksAgo` ticks ago. */
  onLed(ticksAgo: number): void {
    this.#ledTick = Math.max(this.#ledTick, this.#ticks - ticksAgo)
    if (ticksAgo === 0 && this.#votedTicks.size > 0) this.#votedTicks.clear()
  }

  onVoteMessage(from: MemberId): void {
    this.#votedTicks.set(from, this.#ticks)
  }

  /** Returns the ticks since the last contact. */
  silence(members: Configuration, self: MemberId): number {
    const votedTick = highestReachedByQuorum(members, (id) =>
      id === self ? this.#ticks : (this.#votedTicks.get(id) ?? 0),
    )
    return Math.max(0, this.#ticks - Math.max(this.#ledTick, votedTick))
  }
}
