// Keeps a leader from falling behind its own disk. Followers can commit without it, but it applies only what it has
// written, so its reads would wait longer and longer.
//
// While the leader's log or store is behind, proposals wait: its own in the proposer, forwarded ones here. To consensus
// that is a slow network. A leader that stays behind transfers its leadership (placement/policy.ts).
//
// The log is probed with one entry at a time. Each tick of a probe is spent waiting either for the quorum, or for this
// disk alone. Only the second kind counts against the leader, so disks that are all slow move no leadership.

import { type Index, NO_INDEX } from '../../base/index.js'
import type { RawNode } from '../../core/raft/index.js'
import type { raftpb } from '../../proto/index.js'

/** Bytes of log writes in flight beyond which proposals wait as soon as the followers are ahead. */
const WRITING_BYTES_MAX = 2 * 1024 * 1024
/** Memory of a held entry besides its data, about. */
const ENTRY_BYTES = 200
/** Factor by which the wait for this disk must exceed the wait for the quorum. */
const SLOWER_FACTOR = 4
/** Election timeouts after which one write counts as hung. Waiting requests still end within their timeout. */
const HUNG_ELECTIONS = 5
/** Election timeouts of a period. A disk is slow if the leader waits for it during half of one. */
const PERIOD_ELECTIONS = 60
const STRAINED_ELECTIONS = 2

export type DiskFault =
  'a write of the log hangs' | 'a write of the store hangs' | 'the log is far slower than that of the followers'

export interface LeaderPaceOptions {
  readonly node: Pick<RawNode, 'role' | 'lastIndex' | 'stable' | 'committed' | 'applied' | 'uncommittedBytes'>
  readonly electionTicks: number
  /** Limit of consensus for entries that are not applied. Held proposals count against it, and are dropped beyond. */
  readonly uncommittedBytesMax: number
  /** Reports whether applying waits for the store. */
  readonly isStoreFull: () => boolean
}

/** Ticks spent waiting for the quorum, and for this disk alone. */
class Waits {
  quorum = 0
  own = 0

  exceed(ticks: number): boolean {
    return this.own >= ticks && this.own >= SLOWER_FACTOR * this.quorum
  }
}

const NO_MESSAGES: readonly raftpb.Message[] = []

export class LeaderPace {
  /** Bytes of entries whose write is in flight. The driver counts them. */
  writingBytes = 0
  readonly #options: LeaderPaceOptions
  #held: raftpb.Message[] = []
  #heldBytes = 0
  #probed: Index = NO_INDEX
  #probe = new Waits()
  #period = new Waits()
  #periodTicks = 0
  /** Stays true from a wait for the store until all committed entries are applied. */
  #isStoreBehind = false
  /** Ticks for which applying has waited for the store at `#storeIndex`. */
  #storeTicks = 0
  #storeIndex: Index = NO_INDEX

  constructor(options: LeaderPaceOptions) {
    this.#options = options
  }

  /** Memory of the forwarded proposals that wait. */
  get heldBytes(): number {
    return this.#heldBytes
  }

  /** Reports whether proposals must wait. */
  isBehind(): boolean {
    const { node, isStoreFull } = this.#options
    this.#isStoreBehind = isStoreFull() || (this.#isStoreBehind && node.applied < node.committed)
    if (node.role !== 'leader') return false
    if (this.#isStoreBehind) return true
    if (node.committed <= node.stable) return false
    return this.writingBytes > WRITING_BYTES_MAX || (this.#probe.own > 0 && node.stable < this.#probed)
  }

  /** Takes a forwarded proposal if it must wait. */
  holds(message: raftpb.Message): boolean {
    if (this.#held.length === 0 && !this.isBehind()) return false
    const { node, uncommittedBytesMax } = this.#options
    if (this.#heldBytes + node.uncommittedBytes > uncommittedBytesMax) return true
    for (const { data } of message.entries) this.#heldBytes += ENTRY_BYTES + data.length
    this.#held.push(message)
    return true
  }

  /** Returns the proposals that need not wait any longer, in order. */
  release(): readonly raftpb.Message[] {
    if (this.#held.length === 0 || this.isBehind()) return NO_MESSAGES
    this.#heldBytes = 0
    return this.#held.splice(0)
  }

  /** Whether this leader has waited so long for its disk that `tick` may soon find it at fault. */
  get isStrained(): boolean {
    const ticks = Math.max(this.#probe.own, this.#period.own, this.#storeTicks)
    return ticks >= STRAINED_ELECTIONS * this.#options.electionTicks
  }

  /** Returns the fault of a leader's disk, once for each time that it is found. */
  tick(): DiskFault | undefined {
    const isLeader = this.#options.node.role === 'leader'
    const fault = isLeader ? this.#observe() : undefined
    if (!isLeader || fault !== undefined) this.#forget()
    return fault
  }

  #observe(): DiskFault | undefined {
    const { node, electionTicks, isStoreFull } = this.#options
    if (node.stable >= this.#probed) {
      this.#probed = node.lastIndex
      this.#probe = new Waits()
    } else {
      const kind = node.committed >= this.#probed ? 'own' : 'quorum'
      this.#probe[kind]++
      this.#period[kind]++
    }
    this.#storeTicks = isStoreFull() && node.applied === this.#storeIndex ? this.#storeTicks + 1 : 0
    this.#storeIndex = node.applied
    const hungTicks = HUNG_ELECTIONS * electionTicks
    if (this.#probe.exceed(hungTicks)) return 'a write of the log hangs'
    if (this.#storeTicks >= hungTicks) return 'a write of the store hangs'
    if (++this.#periodTicks < PERIOD_ELECTIONS * electionTicks) return undefined
    const isSlow = this.#period.exceed(this.#periodTicks / 2)
    this.#period = new Waits()
    this.#periodTicks = 0
    return isSlow ? 'the log is far slower than that of the followers' : undefined
  }

  #forget(): void {
    this.#probed = NO_INDEX
    this.#period = new Waits()
    this.#periodTicks = this.#storeTicks = 0
  }
}
