// Linearizable reads without log entries (Raft thesis 6.4). A leader notes its commit index and proves by one round of
// heartbeats that it still led at that moment; then the read may be served at that index.

import type { Index, MemberId, Term } from '../../base/index.ts'
import { highestReachedByQuorum } from './quorum.ts'
import type { VoterSets } from './quorum.ts'

/** Maximum of reads waiting at a leader, parked ones included; more are dropped, and their callers ask again. */
export const MAX_PENDING_READS = 4096

export interface ReadRequest {
  /** Receiver of the answer: the leader itself or a follower that forwarded the read. */
  readonly from: MemberId
  /** Term of `from` when it asked; NO_TERM when unknown. */
  readonly askedIn: Term
  /** The caller's context, returned with the answer. Never used to match acknowledgements. */
  readonly context: Uint8Array
}

export interface ReadAnswer {
  readonly from: MemberId
  readonly context: Uint8Array
  readonly index: Index
}

/** A confirmed read: the member that asked may serve it once it has applied `index`. */
export interface ReadState {
  readonly index: Index
  readonly context: Uint8Array
}

interface PendingRead extends ReadAnswer {
  readonly position: number
}

/**
 * The reads of one leadership, numbered from 1. Heartbeats carry the newest number, responses return it, and the number
 * that a quorum has returned confirms every read up to it. Numbers end with the leadership, so that neither a late
 * response (of an old term) nor a repeated context can confirm a read.
 */
export class ReadQueue {
  #position = 0
  #pending: PendingRead[] = []
  #parked: ReadRequest[] = []
  readonly #acked = new Map<MemberId, number>()

  get length(): number {
    return this.#pending.length + this.#parked.length
  }

  /** Number of the newest waiting read, which the next heartbeats carry; 0 when no read waits. */
  get newest(): number {
    return this.#pending.length === 0 ? 0 : this.#position
  }

  /** Holds a read until the leader has committed an entry of its term. False when the queue is full. */
  park(request: ReadRequest): boolean {
    if (this.length >= MAX_PENDING_READS) return false
    this.#parked.push(request)
    return true
  }

  takeParked(): ReadRequest[] {
    const parked = this.#parked
    this.#parked = []
    return parked
  }

  /** Queues a read at the given commit index. False when the queue is full. */
  add(request: ReadRequest, commit: Index): boolean {
    if (this.length >= MAX_PENDING_READS) return false
    this.#position++
    this.#pending.push({ from: request.from, context: request.context, index: commit, position: this.#position })
    return true
  }

  acknowledge(from: MemberId, position: number): void {
    if (position > this.#position) return // not a position of this leadership
    if (position > (this.#acked.get(from) ?? 0)) this.#acked.set(from, position)
  }

  /**
   * Removes and returns the reads that a quorum of voters has confirmed, in order; the leader `self` confirms all of
   * its own.
   */
  takeConfirmed(voters: VoterSets, self: MemberId): readonly ReadAnswer[] {
    if (this.#pending.length === 0) return []
    const confirmed = highestReachedByQuorum(voters, (id) =>
      id === self ? this.#position : (this.#acked.get(id) ?? 0),
    )
    let count = 0
    while (count < this.#pending.length && this.#pending[count]!.position <= confirmed) count++
    return count === 0 ? [] : this.#pending.splice(0, count)
  }

  reset(): void {
    this.#position = 0
    this.#pending = []
    this.#parked = []
    this.#acked.clear()
  }
}

/** Encodes a read's number for the context of a heartbeat: 8 bytes, big endian. */
export const encodeReadNumber = (position: number): Uint8Array => {
  const bytes = new Uint8Array(8)
  new DataView(bytes.buffer).setBigUint64(0, BigInt(position))
  return bytes
}

/** Returns 0 (confirms nothing) for anything but 8 bytes that hold a safe integer. */
export const decodeReadNumber = (bytes: Uint8Array): number => {
  if (bytes.length !== 8) return 0
  const value = new DataView(bytes.buffer, bytes.byteOffset, 8).getBigUint64(0)
  if (value > BigInt(Number.MAX_SAFE_INTEGER)) return 0
  return Number(value)
}
