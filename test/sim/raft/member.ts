// One simulated member: a node with its disk, its state machine, and the queues between them.

import { EARLIER_HISTORY, NO_MEMBER, clusterId, equalBytes, index as toIndex } from '#src/base/index.ts'
import type { Index, MemberId } from '#src/base/index.ts'
import { mix32, type SeededRandom } from '#support/base.ts'
import { decodeConfChange } from '#src/core/raft/index.ts'
import type { AppendJob, RaftConfig, RaftEvent, RaftState, Ticket } from '#src/core/raft/index.ts'
import { RawNode } from '#src/core/raft/index.ts'
import { ConfState, EntryType, HardState, Snapshot, SnapshotMetadata } from '#src/core/raft/pb.ts'
import type { Entry, Message } from '#src/core/raft/pb.ts'
import { Disk } from '#support/core/raft/disk.ts'
import type { CatchUp } from './catch-up.ts'

/** The saved state machine: everything up to `applied`, as one hash over all entries. */
export interface Image {
  readonly applied: Index
  readonly hash: number
  readonly confState: ConfState
  readonly removed: readonly MemberId[]
}

/** Index, in term 1, of the snapshot from which a cluster starts unless it is bootstrapped. */
export const FOUNDED_AT = toIndex(2)

export const WITNESS = { clusterId: clusterId(1n), owner: () => EARLIER_HISTORY, pollTicks: 24, timeoutTicks: 6 }

export const EMPTY_IMAGE: Image = { applied: toIndex(0), hash: 0, confState: new ConfState(), removed: [] }

export type ApplyItem =
  | { readonly kind: 'entries'; readonly entries: readonly Entry[] }
  | { readonly kind: 'install'; readonly image: Image }

export const hashEntry = (hash: number, entry: Entry): number => {
  let h = mix32(hash ^ entry.index) ^ entry.term ^ (entry.type << 20)
  // oxlint-disable-next-line eslint-js/no-restricted-syntax -- a hash
  for (const byte of entry.data) h = Math.imul(h ^ byte, 0x01000193)
  return h >>> 0
}

const encodeImage = (image: Image): Uint8Array =>
  Buffer.from(JSON.stringify([image.applied, image.hash, image.removed.map(String)]))

const decodeImage = (snapshot: Snapshot): Image => {
  const [applied, hash, removed] = JSON.parse(Buffer.from(snapshot.data).toString()) as [number, number, string[]]
  return {
    applied: toIndex(applied),
    hash,
    confState: snapshot.metadata!.confState!,
    removed: removed.map((id) => BigInt(id) as MemberId),
  }
}

/** Hooks for planted bugs; without a hook everything is correct. */
export interface MemberHooks {
  makeNode?(config: RaftConfig, state: RaftState): RawNode
  recovered?(state: RaftState): RaftState
  /** Reports a job as durable when it is handed out. */
  readonly acknowledgeEarly?: boolean
  /** Selects the messages that are sent when their job is handed out, before it is durable. */
  releaseEarly?(message: Message): boolean
  /** Writes the hard state of a job before its snapshot. */
  readonly snapshotLast?: boolean
  /** Makes the application forget, on replay, that it refused a change. */
  readonly forgetsRefusals?: boolean
}

/** Effect of a crash on writes in progress. */
export type CrashDamage = 'none' | 'lost' | 'torn'

/** One applied entry, with the membership before and after it. */
export interface Applied {
  readonly entry: Entry
  readonly before: ConfState
  readonly after: ConfState
}

export class SimMember {
  readonly id: MemberId
  readonly config: RaftConfig & { readonly failsOverFast: boolean; readonly entrySource?: CatchUp }
  readonly #random: SeededRandom
  readonly #hooks: MemberHooks
  readonly disk: Disk
  /** The hard state that is certain to survive a crash; unsynced changes may be lost. */
  syncedHardState: HardState
  /** The state machine on stable storage. */
  saved: Image
  /** The state machine in memory. */
  image: Image
  node: RawNode
  up = true
  /** Removed for good: its process has ended and its disk is wiped. */
  retired = false
  /** Step until which the member is paused, with its disk blocked. */
  pausedUntil = 0
  diskStuckUntil = 0
  jobs: AppendJob[] = []
  applyQueue: ApplyItem[] = []
  /** Rises with every start. */
  incarnation = 0
  /** Index of the snapshot that the node has started from, or has received since. */
  origin = toIndex(0)
  /** The store that its flag names for the witness; undefined without the flag. */
  store: number | undefined = 0
  /** Its ticket on stable storage. */
  ticket: Ticket | undefined
  /** Whether its process has announced its stop. */
  isStopping = false

  constructor(
    id: MemberId,
    config: Omit<SimMember['config'], 'id' | 'snapshotSource' | 'tracer'>,
    disk: Disk,
    saved: Image,
    random: SeededRandom,
    hooks: MemberHooks,
    onEvent: (member: SimMember, event: RaftEvent) => void,
  ) {
    this.id = id
    this.#random = random
    this.#hooks = hooks
    this.config = {
      ...config,
      id,
      snapshotSource: (floor) => {
        const fresh = this.#snapshot()
        return this.catchUp === undefined ? fresh : this.catchUp.offer(floor, fresh)
      },
      tracer: {
        trace: (event) => {
          onEvent(this, event)
        },
      },
    }
    this.disk = disk
    this.syncedHardState = disk.hardState
    this.saved = saved
    this.image = saved
    this.node = this.#start()
  }

  // --- Storage ---

  /** Undefined without a stored log. */
  get catchUp(): CatchUp | undefined {
    return this.config.entrySource
  }

  /** Writes the oldest job to the disk. */
  writeNextJob(): AppendJob {
    const job = this.jobs.shift()!
    this.#write(job)
    return job
  }

  #write(job: AppendJob): void {
    this.disk.write(job)
    if (job.mustSync) this.syncedHardState = this.disk.hardState
    if (job.snapshot === undefined) return
    this.saved = decodeImage(job.snapshot)
    this.origin = this.saved.applied
    this.applyQueue.push({ kind: 'install', image: this.saved })
  }

  /** Loses memory and unsynced data; some of the writes in progress may have reached the disk. */
  crash(): CrashDamage {
    this.up = this.isStopping = false
    const reached = this.#random.chance(50) ? this.#random.below(this.jobs.length + 1) : 0
    for (const job of this.jobs.slice(0, reached)) this.#write(job)
    const torn = this.jobs[reached]
    const isTorn = torn !== undefined && this.#random.chance(30)
    if (isTorn) this.#tear(torn)
    const wasLost = this.jobs.length > reached
    if (this.#random.chance(50)) this.disk.hardState = this.syncedHardState
    this.jobs = []
    this.applyQueue = []
    this.catchUp?.reads.splice(0)
    return isTorn ? 'torn' : wasLost ? 'lost' : 'none'
  }

  /** Writes a part of a job: first its snapshot, then some of its entries, without the hard state. */
  #tear(job: AppendJob): void {
    if (job.snapshot !== undefined) {
      if (this.#hooks.snapshotLast === true) {
        this.disk.hardState = this.syncedHardState = job.hardState ?? this.disk.hardState
        return
      }
      if (this.#random.chance(50)) return
      this.saved = decodeImage(job.snapshot)
    }
    this.disk.write(job, this.#random.below(job.entries.length + 1), false)
    // Recovery relies on the record of a snapshot, including the commit index; a crash does not undo it.
    if (job.snapshot !== undefined) this.syncedHardState = this.disk.hardState
  }

  /** Restarts from the disk. True when the state machine was saved later than the commit index. */
  restart(): boolean {
    // The state machine may have been saved later than the hard state: everything in it was committed.
    const isAhead = this.disk.hardState.commit < this.saved.applied
    if (isAhead) {
      const raised = new HardState()
      raised.term = this.disk.hardState.term
      raised.vote = this.disk.hardState.vote
      raised.commit = this.saved.applied
      this.disk.hardState = raised
    }
    this.syncedHardState = this.disk.hardState
    this.image = this.saved
    this.incarnation++
    this.up = true
    this.node = this.#start()
    return isAhead
  }

  /** Ends the lease of a follower early, which must cost no safety. */
  forgetLeader(): void {
    if (this.node.role === 'follower') this.node['raft'].leader = NO_MEMBER
  }

  #start(): RawNode {
    this.origin = this.disk.compacted.index
    const state: RaftState = {
      hardState: this.disk.hardState,
      compacted: this.disk.compacted,
      entries: [...this.disk.entries],
      applied: this.saved.applied,
      confState: this.saved.confState,
      ticket: this.ticket,
    }
    const config = this.store === undefined ? { ...this.config, witness: undefined } : this.config
    const recovered = this.#hooks.recovered?.(state) ?? state
    const node = this.#hooks.makeNode?.(config, recovered) ?? new RawNode(config, recovered)
    node.failOverFast(this.config.failsOverFast)
    return node
  }

  // --- State machine ---

  /** Applies the oldest item; returns the entries that were new. */
  applyNext(): readonly Applied[] {
    const item = this.applyQueue.shift()!
    if (item.kind === 'install') {
      if (item.image.applied > this.image.applied) this.image = item.image
      return []
    }
    const fresh: Applied[] = []
    for (const entry of item.entries) {
      if (entry.index <= this.image.applied) continue
      const before = this.image.confState
      this.#applyEntry(entry)
      fresh.push({ entry, before, after: this.image.confState })
    }
    if (this.#random.chance(20) && this.image.applied > this.saved.applied) this.saved = this.image
    this.node.onApplied(item.entries.at(-1)!.index)
    return fresh
  }

  #applyEntry(entry: Entry): void {
    let { confState, removed } = this.image
    const hash = hashEntry(this.image.hash, entry)
    if (entry.type !== EntryType.EntryNormal) {
      const change = decodeConfChange(entry.type, entry.data)!
      // The application decides deterministically, from replicated state only.
      const refused =
        (entry.index % 7 === 0 && !(this.#hooks.forgetsRefusals === true && this.incarnation > 0)) ||
        change.changes.some(({ nodeId }) => removed.includes(nodeId)) ||
        this.node.confChangeError(change, entry.index) !== undefined
      const leaves = change.changes.length === 0
      if (!refused || (leaves && this.node.confChangeError(change, entry.index) === undefined)) {
        const before = allOf(confState)
        confState = this.node.applyConfChange(change, entry.index)
        const after = allOf(confState)
        removed = [...removed, ...before.filter((id) => !after.includes(id))]
      }
    }
    this.image = { applied: entry.index, hash, confState, removed }
  }

  /** Saves the state machine, then drops earlier log entries. */
  compact(keep: number): void {
    if (this.image.applied > this.saved.applied) this.saved = this.image
    const at = toIndex(Math.min(this.image.applied, this.node.applied) - keep)
    if (at <= this.disk.compacted.index) return
    this.node.compact(at)
    this.catchUp?.log.keep(this.disk.entries.slice(0, at - this.disk.compacted.index))
    this.disk.compact(at)
  }

  #snapshot(): Snapshot | undefined {
    const term = this.node.termAt(this.image.applied)
    if (term === undefined || this.image.applied > this.node.applied || this.#random.chance(20)) return undefined
    const snapshot = new Snapshot()
    snapshot.data = encodeImage(this.image)
    snapshot.metadata = new SnapshotMetadata()
    snapshot.metadata.index = this.image.applied
    snapshot.metadata.term = term
    snapshot.metadata.confState = this.image.confState
    return snapshot
  }
}

/** Returns all members in a configuration, each once. */
export const allOf = (state: ConfState): MemberId[] => [
  ...new Set([...state.voters, ...state.learners, ...state.votersOutgoing, ...state.learnersNext]),
]

export const sameEntry = (a: Entry, b: Entry): boolean =>
  a.index === b.index && a.term === b.term && a.type === b.type && equalBytes(a.data, b.data)
