// Keeps a follower from taking entries faster than its memory and its disk allow.
//
// When memory is short, it drops an append, which Raft treats as a lost message. When disk space is short while it
// catches up, the appends wait here unacknowledged, so the leader stops sending. They go on to Raft in portions:
//
// 1. While there is headroom (disk space for new data), as many entries as fit into both the log and the store.
// 2. Then `SpaceGuard.marginBytes` at a time, each after the member has applied the last portion and freed what it can.
//    This may use half of the disk reserve, since later entries may delete data.
// 3. Beyond that, the remaining entries only if all of them fit. Otherwise the member stays behind and reports why.

import { RingQueue, index as toIndex } from '../../base/index.ts'
import type { RawNode } from '../../core/raft/index.ts'
import { DISK_USES, type DiskUse, type EventHistory } from '../../env/index.ts'
import { MalformedMessage, decodeLogEntryRequest, raftpb } from '../../proto/index.ts'
import { type SpaceGuard, diskBytesOf } from '../space-guard.ts'
import type { CatchUp } from './catch-up.ts'

/** Approximate size of an entry without its data. */
const ENTRY_BYTES = 100
/**
 * The last entries of a replay are accepted up to this size however full the disk is, as are the entries of a member
 * that was never away.
 */
const FEW_BYTES = 16 * 1024
const TASK = 'store the entries that this member has missed'
const NO_ROOM =
  'not enough disk space for them: enlarge the disk or delete other files; if the data has shrunk since, replace the member'

export interface FollowerPaceOptions {
  readonly node: Pick<RawNode, 'term' | 'leader' | 'committed' | 'applied' | 'logBytes' | 'termAt'>
  /** Size of the entries in memory beyond which a follower takes no more until it has applied some. */
  readonly logBytesMax: number
  readonly catchUp: Pick<CatchUp, 'hear' | 'isActive' | 'endIndex' | 'isMakingRoom' | 'makeRoom'>
  readonly space: () => Pick<SpaceGuard, 'roomBytesFor' | 'marginBytes'> | undefined
  readonly eventHistory: Pick<EventHistory, 'waits'>
}

export class FollowerPace {
  readonly #options: FollowerPaceOptions
  /** Copies of the appends that wait for disk space. They are consecutive, and all of one term. */
  readonly #held = new RingQueue<raftpb.Message>()
  #heldBytes = 0
  /** Highest commit index that the leader of the `#held` appends has sent. */
  #heldCommit = 0
  /** Size of the entries passed to consensus since the last time that all committed entries were applied. */
  #takenBytes: number
  /** Applied index at the last call of `CatchUp.makeRoom`, which is not repeated until more is applied. */
  #roomIndex = -1

  constructor(options: FollowerPaceOptions) {
    this.#options = options
    this.#takenBytes = options.node.logBytes
  }

  get heldBytes(): number {
    return this.#heldBytes
  }

  /**
   * Called with each append and heartbeat. Returns true if consensus must not get the message now: it is then either
   * kept for `release`, or dropped.
   */
  holds(message: raftpb.Message): boolean {
    const { node, catchUp, logBytesMax } = this.#options
    catchUp.hear(message)
    if (message.type !== raftpb.MessageType.MsgApp) return false
    const isFull = node.logBytes + this.#heldBytes > logBytesMax
    const held = this.#held
    if (held.length > 0) {
      const last = held.at(held.length - 1)
      if (message.term !== last.term) return message.entries.length > 0
      this.#heldCommit = Math.max(this.#heldCommit, message.commit)
      if (!isFull && message.entries.length > 0 && message.index === endOf(last)) this.#hold(message)
      return true
    }
    if (message.entries.length === 0) return false
    if (isFull && node.applied < node.committed) return true
    if (!this.#isPaced(message)) return false
    const sizeBytes = bytesOf(message.entries)
    if (sizeBytes <= this.#headroomBytes()) {
      this.#takenBytes += sizeBytes
      return false
    }
    this.#heldCommit = message.commit
    this.#hold(message)
    return true
  }

  /** Returns the next append that need not wait any longer. Consensus must get it before the next call. */
  release(): raftpb.Message | undefined {
    const first = this.#held.peek()
    if (first === undefined) return undefined
    const { node, eventHistory } = this.#options
    // Appends of an earlier term or leader are dropped: delivered late, they would make a lost leader look alive.
    const isStale = first.term !== node.term || first.from !== node.leader
    const count = isStale || !this.#isPaced(first) ? first.entries.length : this.#countFitting(first.entries)
    if (count === 0) return undefined
    eventHistory.waits(TASK, undefined)
    if (!isStale) return this.#cut(first, count)
    this.#held.clear()
    this.#heldBytes = 0
    return undefined
  }

  #hold(message: raftpb.Message): void {
    this.#held.push(Object.assign(new raftpb.Message(), message))
    this.#heldBytes += bytesOf(message.entries)
  }

  /** Splits the first `count` entries off a waiting append, and returns them as a valid append of their own. */
  #cut(first: raftpb.Message, count: number): raftpb.Message {
    const piece = Object.assign(new raftpb.Message(), first)
    piece.entries = first.entries.slice(0, count)
    piece.commit = toIndex(this.#heldCommit)
    first.entries = first.entries.slice(count)
    first.index = toIndex(endOf(piece))
    first.logTerm = piece.entries[count - 1]!.term
    if (first.entries.length === 0) this.#held.shift()
    const sizeBytes = bytesOf(piece.entries)
    this.#heldBytes -= sizeBytes
    this.#takenBytes += sizeBytes
    return piece
  }

  /**
   * Reports whether free disk space must be checked before this append is accepted. That is so only while the follower
   * catches up. An append that does not continue the follower's log needs no space: Raft answers it and stores nothing.
   */
  #isPaced({ index, logTerm }: raftpb.Message): boolean {
    const { node, catchUp, space } = this.#options
    if (!catchUp.isActive) return false
    return space() !== undefined && index >= node.committed && node.termAt(index) === logTerm
  }

  /** Returns how many more bytes of entries fit on the disk, allowing for those accepted but not yet applied. */
  #headroomBytes(): number {
    const { node, space } = this.#options
    if (node.applied >= node.committed) this.#takenBytes = 0
    return space()!.roomBytesFor('data') / DISK_USES.data.growth - this.#takenBytes
  }

  #countFitting(entries: readonly raftpb.Entry[]): number {
    const { node, catchUp, eventHistory } = this.#options
    const count = countWithin(entries, this.#headroomBytes())
    if (count > 0 || node.applied < node.committed || catchUp.isMakingRoom) return count
    if (this.#roomIndex !== node.applied) {
      this.#roomIndex = node.applied
      catchUp.makeRoom()
      return 0
    }
    const space = this.#options.space()!
    const { growth } = DISK_USES.replay
    const hasEnd = endOf(this.#held.at(this.#held.length - 1)) >= catchUp.endIndex
    const sparedBytes = sparedBytesOf(entries[0]!)
    const bytesFor = (use: DiskUse): number => (space.roomBytesFor(use) + sparedBytes) / growth
    const endFits = hasEnd && this.#heldBytes <= Math.max(FEW_BYTES, bytesFor('snapshot'))
    const fitting = endFits ? entries.length : countWithin(entries, bytesFor('replay'))
    if (fitting === 0) eventHistory.waits(TASK, NO_ROOM)
    return Math.min(fitting, Math.max(1, countWithin(entries, space.marginBytes / growth)))
  }
}

const endOf = ({ index, entries }: raftpb.Message): number => index + entries.length

const bytesOf = (entries: readonly raftpb.Entry[]): number =>
  entries.reduce((sum, { data }) => sum + ENTRY_BYTES + data.length, 0)

/**
 * Returns the bytes by which `DISK_USES.replay.growth` overestimates the disk space of a large entry. That factor
 * treats the whole entry as keys, which are stored more often than values.
 */
function sparedBytesOf({ data }: raftpb.Entry): number {
  if (data.length <= FEW_BYTES) return 0
  try {
    return Math.max(0, DISK_USES.replay.growth * data.length - diskBytesOf(decodeLogEntryRequest(data), data.length))
  } catch (error) {
    if (error instanceof MalformedMessage) return 0
    throw error
  }
}

function countWithin(entries: readonly raftpb.Entry[], bytesMax: number): number {
  let count = 0
  for (let bytes = 0; count < entries.length; count++) {
    if ((bytes += ENTRY_BYTES + entries[count]!.data.length) > bytesMax) break
  }
  return count
}
