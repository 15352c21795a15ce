// The data of the witness: its record, a member's ticket, and the requests that the member carries out for it.

import type { ClusterId, HistoryName, Index, MemberId, Term } from '../../base/index.ts'

/**
 * The tags of the members' marks, by member ID in hex. A mark is an object beside the record that changes with each
 * claim of its member. It shows that claim even if the record is deleted, and then brought back by a late write.
 */
export type Marks = Readonly<Record<string, string | undefined>>

/** Content of the witness. */
export interface WitnessRecord {
  readonly clusterId: ClusterId
  /** Tells clusters with equal flags apart. Undefined from a cluster that has not served yet, and from 0.11.0. */
  readonly owner: HistoryName | undefined
  /** Random and above 0. It stays the same until a leader replaces the whole record. */
  readonly id: number
  readonly term: Term
  /** The member that may go on alone. `free`: either member may claim the record. `new`: neither may. */
  readonly holder: MemberId | 'free' | 'new'
  /** An index that is durable on each member that may claim the record. A shorter log is an old copy. */
  readonly index: Index
  /** Random and above 0; new with each write. */
  readonly nonce: number
  /**
   * The marks at the last release, and the holder's before its claim. Undefined in a store that needs none, and after a
   * write of 0.12.0.
   */
  readonly marks?: Marks | undefined
}

/** A member's permission to claim the record `id`. It is stored beside the log. */
export interface Ticket {
  readonly id: number
  readonly partner: MemberId
  /** The applied index when the ticket was taken. Changes of voters up to it are older than the ticket. */
  readonly index: Index
}

export interface WitnessConfig {
  readonly clusterId: ClusterId
  /** Returns the name of the cluster's history; undefined until one of its members has served. */
  readonly owner: () => HistoryName | undefined
  /** Ticks between two reads of the record while nothing happens. */
  readonly pollTicks: number
  /** Ticks after which a request is given up. Repeated failures lengthen it. */
  readonly timeoutTicks: number
}

export type WitnessRequest =
  /** Reads the record, and the marks of `members` if the store needs marks or the record has them. */
  | { readonly kind: 'read'; readonly members: readonly MemberId[] }
  /** Writes `record` if the witness still has `tag`; with an undefined `tag`, if there is no record. */
  | { readonly kind: 'swap'; readonly tag: string | undefined; readonly record: WitnessRecord }
  /** Gives the mark of `member` new content, on the same condition. */
  | { readonly kind: 'mark'; readonly tag: string | undefined; readonly member: MemberId }
  /** Makes the commit index of all earlier append jobs durable, and after that the ticket. */
  | { readonly kind: 'save'; readonly ticket: Ticket }

/** Result of a read. `tag` and `record` are undefined if there is no record. */
export interface RecordRead {
  readonly tag: string | undefined
  readonly record: WitnessRecord | undefined
  /** Time since the record was written, by the store's clock. */
  readonly ageMs: number
  /** The marks that exist; undefined if they were not read. */
  readonly marks?: Marks | undefined
}

/** After `failed`, a request may still take effect at any time. A swap whose tag no longer matches fails too. */
export type WitnessResponse = RecordRead | 'done' | 'failed'

/** Why a member needs the claim. */
export type ClaimCause = 'gone' | 'stopping' | 'silent' | 'stalled' | 'behind'

/**
 * A member's view of the witness. `resting`: the member is not one of two voters. `protected`: it could go on if its
 * partner failed now. `alone`: it does so. In all other states it could not.
 */
export type WitnessState =
  | 'resting'
  | 'protected'
  | 'alone'
  /** The record names the partner, which may have writes that this member lacks. */
  | 'held by partner'
  /** The record names this member, which is not alone. */
  | 'not released'
  | 'requests fail'
  | 'partner lacks witness'
  | 'partner lacks ticket'
  /** The leader offers a record that this member's store does not have. */
  | 'other record'
  | 'other cluster'
  /** This cluster has never served, and does not while another one keeps the record alive. */
  | 'waits for other cluster'
  /** The record shows that this member has started on an old copy of its disk. It neither votes nor serves. */
  | 'lost entries'
  | 'old log'
  | 'no ticket'

export interface WitnessStatus {
  readonly state: WitnessState
  /** NO_MEMBER while the witness rests. */
  readonly partner: MemberId
  /** Whether the last request has failed. A member that is alone stays so. */
  readonly isFailing: boolean
  /** False while the cluster must not begin to serve. */
  readonly mayServe: boolean
  readonly hasTicket: boolean
  /** Whether the last read has shown the ticket's record, with its marks. A member that is alone stays so without. */
  readonly hasRecord: boolean
}
