// Measures for how long a node has been out of touch with a quorum. It decides nothing in consensus.
//
// A node is in touch while its leader is, and during an election while a quorum asks for votes or answers.

import type { MemberId } from '../../base/index.js'
import type { Configuration } from './configuration.js'
import { quorumReached } from './quorum.js'

export class Contact {
  #ticks = 0
  /** Last tick at which this node's leader is known to have heard from a quorum. */
  #ledTick = 0
  /** Tick of each member's last message about votes since then. */
  readonly #votedTicks = new Map<MemberId, number>()

  tick(): void {
    this.#ticks++
  }

  /** The leader, which may be this node, heard from a quorum `ticksAgo`. */
  onLed(ticksAgo: number): void {
    this.#ledTick = Math.max(this.#ledTick, this.#ticks - ticksAgo)
    if (ticksAgo === 0 && this.#votedTicks.size > 0) this.#votedTicks.clear()
  }

  onVoteMessage(from: MemberId): void {
    this.#votedTicks.set(from, this.#ticks)
  }

  /** Returns the ticks since the last contact. */
  silence(members: Configuration, self: MemberId): number {
    const votedTick = quorumReached(members, (id) => (id === self ? this.#ticks : (this.#votedTicks.get(id) ?? 0)))
    return Math.max(0, this.#ticks - Math.max(this.#ledTick, votedTick))
  }
}
