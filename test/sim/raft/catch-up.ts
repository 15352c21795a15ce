// Connects a member to its stored log, and checks how it brings followers up to date. Raft repairs most mistakes here
// with a rejection or a snapshot, so they break no invariant of the oracle. Each step is therefore compared with the
// entries that the cluster has applied.

import { index as toIndex, NO_TERM } from '#src/base/index.ts'
import type { Index, MemberId, Term } from '#src/base/index.ts'
import { entryBytes } from '#src/core/raft/entry-bytes.ts'
import type { EntryRead, EntrySource } from '#src/core/raft/index.ts'
import { MessageType } from '#src/core/raft/pb.ts'
import type { Message, Snapshot } from '#src/core/raft/pb.ts'
import type { Progress } from '#src/core/raft/progress.ts'
import { FOUNDED_AT, sameEntry } from './member.ts'
import type { SimMember } from './member.ts'
import { Violation } from './oracle.ts'
import { StoredLog } from './stored-log.ts'
import type { World } from './world.ts'

export class CatchUp implements EntrySource {
  readonly log: StoredLog
  /** Reads under way, each with the record of its follower at the start. */
  readonly reads: { readonly read: EntryRead; readonly peer: Progress }[] = []
  readonly #world: World
  readonly #id: MemberId
  #offered: { readonly floor: Index; readonly snapshot: Snapshot | undefined } | undefined = undefined

  constructor(world: World, id: MemberId) {
    this.#world = world
    this.#id = id
    this.log = new StoredLog(world.random.fork(), world.options)
  }

  // --- Reads ---

  serves(follower: MemberId, prev: Index, isCatchingUp: boolean): boolean {
    if (!isCatchingUp && this.#peer(follower)!.isCatchingUp) this.#violate(`hides that ${follower} is catching up`)
    return this.log.serves(prev, isCatchingUp)
  }

  read(read: EntryRead): void {
    const { follower, lo, hi } = read
    const peer = this.#peer(follower)!
    const { node, origin } = this.#member()
    if (lo <= origin || lo >= hi || hi > node.status().firstIndex || !this.log.serves(toIndex(lo - 1), true))
      this.#violate(`reads [${lo}, ${hi}), which storage does not serve`)
    if (peer.state !== 'replicate' || !peer.isCatchingUp)
      this.#violate(`reads for ${follower}, which is not catching up`)
    if (this.reads.some((other) => other.peer === peer)) this.#violate(`has two reads for ${follower}`)
    this.reads.push({ read, peer })
  }

  /** Ends any one of the reads. */
  finishRead(): void {
    const world = this.#world
    const { node } = this.#member()
    const i = world.random.below(this.reads.length)
    const { read, peer } = this.reads[i]!
    const current = this.#peer(read.follower)
    const [isAwaited, awaited] = [current === peer, current?.reading]
    // Most reads of an earlier term wait until they can be mistaken for a new one.
    if (awaited === undefined && !world.healed && world.random.chance(99)) return
    this.reads.splice(i, 1)
    const { kind, entries } = this.log.read(read, !world.healed)
    const what = `a read from ${read.lo} for ${read.follower}: ${entries.length} entries, ${kind}`
    world.note(0x5e4d, read.lo, () => `${this.#id} ends ${what}`)
    world.count(isAwaited ? `stored read ${kind}` : 'stored read outlives its term')
    if (isAwaited && (peer.state !== 'replicate' || peer.next !== read.lo)) world.count('stored read overtaken')
    world.act(this.#member(), () => {
      const isAccepted = node.onEntriesRead(read, entries)
      if (isAccepted !== (kind === 'intact' || !isAwaited))
        this.#violate(`${isAccepted ? 'accepts' : 'refuses'} ${what}`)
      if (isAwaited && peer.next <= node.lastIndex && !node.hasReady()) this.#violate(`does not go on after ${what}`)
      if (!isAwaited && current?.reading !== awaited) this.#violate(`forgets a newer read after ${what}`)
      if (!isAccepted) this.log.loseUpTo(read.lo)
    })
  }

  // --- Snapshots ---

  /** Returns `fresh`, or sometimes the last snapshot again, which may have fallen behind. */
  offer(floor: Index, fresh: Snapshot | undefined): Snapshot | undefined {
    if (
      this.#member().node['raft'].config.unreadableIndex === undefined &&
      this.#canSendAfter(toIndex(floor - 1), false)
    )
      this.#violate(`wants a snapshot, but has the entries from ${floor} on`)
    const snapshot = !this.#world.healed && this.#world.random.chance(30) ? (this.#offered?.snapshot ?? fresh) : fresh
    this.#offered = { floor, snapshot }
    return snapshot
  }

  onSnapshotSent(at: Index): void {
    if (at < this.#offered!.floor || !this.#canSendAfter(at, true)) this.#violate(`sends the outdated snapshot ${at}`)
    if (this.#member().node.termAt(at) === undefined) this.#world.count('snapshot that stored entries follow')
  }

  // --- Appends ---

  onSent(message: Message): void {
    if (message.type !== MessageType.MsgApp) return
    const { index, logTerm, entries, commit } = message
    const { node, config, origin } = this.#member()
    // An append may have waited while its sender was deposed.
    const isKnown = (at: Index): boolean => node.term === message.term || at <= Math.min(commit, node.applied)
    for (const [i, sent] of [{ index, term: logTerm }, ...entries].entries()) {
      if (sent.index !== index + i) this.#violate(`sends entry ${sent.index} in place of ${index + i}`)
      const term = isKnown(sent.index) ? this.#termAt(sent.index) : sent.term
      if (sent.term !== term) this.#violate(`names term ${sent.term} for entry ${String(term)}/${sent.index}`)
    }
    for (const entry of entries) {
      const applied = entry.index <= commit ? this.#world.oracle.appliedAt(entry.index) : undefined
      if (applied !== undefined && !sameEntry(applied, entry)) this.#violate(`sends other data at ${entry.index}`)
    }
    const bytes = entries.reduce((sum, entry) => sum + entryBytes(entry), 0)
    if (entries.length > 1 && bytes > config.maxSizePerMessageBytes) this.#violate(`sends ${bytes} bytes at once`)
    if (node.termAt(index) !== undefined) return
    if (this.#peer(message.to)?.fetched.some((entry) => entries.includes(entry)) === true)
      this.#violate(`holds on to the entries that it sends after ${index}`)
    this.#world.count(entries.length > 0 ? 'stored entries sent' : 'stored term sent')
    if (origin > FOUNDED_AT) this.#world.count('stored log used after a snapshot or restart')
  }

  /** Steps `message`. After a rejected probe, the next one must go to the highest index where the logs may agree. */
  step(message: Message): void {
    const { node, origin } = this.#member()
    const { type, reject, term, index, logTerm, rejectHint } = message
    if (type === MessageType.MsgAppResp && !reject) return this.#acknowledge(message)
    const isRejection = type === MessageType.MsgAppResp && reject && node.role === 'leader' && term === node.term
    const peer = isRejection && logTerm !== NO_TERM ? this.#peer(message.from) : undefined
    const isOfProbe = peer?.state === 'probe' && peer.next === index + 1
    node.step(message)
    if (!isOfProbe) return
    let agreed = Math.min(rejectHint, index - 1)
    while (agreed >= origin && this.#termAt(toIndex(agreed))! > logTerm) agreed--
    if (agreed >= origin && peer.next - 1 !== Math.max(agreed, peer.match))
      this.#violate(`probes ${message.from} at ${peer.next - 1}, but the logs may agree up to ${agreed}`)
  }

  /** A peer that has reached the entries in memory is no longer served from storage at any lag. */
  #acknowledge(message: Message): void {
    const { node } = this.#member()
    const peer = this.#peer(message.from)
    const before = peer?.match ?? 0
    node.step(message)
    if (peer?.isCatchingUp === true && peer.match > before && node.termAt(peer.match) !== undefined)
      this.#violate(`takes ${message.from} to be catching up at ${peer.match}, which is in memory`)
  }

  #member(): SimMember {
    return this.#world.members.get(this.#id)!
  }

  #peer(id: MemberId): Progress | undefined {
    return this.#member().node['raft'].peers.get(id)
  }

  /** Returns a term of this member's log, without asking the node about entries that have left its memory. */
  #termAt(at: Index): Term | undefined {
    const known = this.#member().node.termAt(at) ?? this.#world.oracle.appliedAt(at)?.term
    return known ?? (at <= FOUNDED_AT ? (Math.min(at, 1) as Term) : undefined)
  }

  #canSendAfter(prev: Index, isCatchingUp: boolean): boolean {
    const { node, origin } = this.#member()
    return node.termAt(prev) !== undefined || (prev >= origin && this.log.serves(prev, isCatchingUp))
  }

  #violate(what: string): never {
    throw new Violation(`catch-up: member ${this.#id} ${what}`)
  }
}
