// The data of the witness: its record, a member's ticket, and the requests that the member carries out for it.

import type { ClusterId, Index, MemberId, Term } from '../../base/index.js'

/** Content of the witness. */
export interface WitnessRecord {
  readonly clusterId: ClusterId
  /** Random and above 0. It stays the same until a leader replaces the whole record. */
  readonly id: number
  readonly term: Term
  /** The member that may go on alone. `free`: either member may claim the record. `new`: neither may. */
  readonly holder: MemberId | 'free' | 'new'
  /** An index that was committed when the record was written. A shorter log is an old copy, and must not claim. */
  readonly index: Index
  /** Random and above 0; new with each write. */
  readonly nonce: number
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
  /** Whether the cluster began empty, and has never had another member than this one. */
  readonly isLoneFounder: () => boolean
  /** Ticks between two reads of the record while nothing happens. */
  readonly pollTicks: number
  /** Ticks after which a request is given up. Repeated failures lengthen it. */
  readonly timeoutTicks: number
}

export type WitnessRequest =
  | { readonly kind: 'read' }
  /** Writes `record` if the witness still has `tag`; with an undefined `tag`, if there is no record. */
  | { readonly kind: 'swap'; readonly tag: string | undefined; readonly record: WitnessRecord }
  /** Makes the commit index of all earlier append jobs durable, and after that the ticket. */
  | { readonly kind: 'save'; readonly ticket: Ticket }

/** Result of a read. Both fields are undefined if there is no record. */
export interface RecordRead {
  readonly tag: string | undefined
  readonly record: WitnessRecord | undefined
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
  | 'old log'
  | 'no ticket'

export interface WitnessStatus {
  readonly state: WitnessState
  /** NO_MEMBER while the witness rests. */
  readonly partner: MemberId
  /** Whether the last request has failed. A member that is alone stays so. */
  readonly isFailing: boolean
  readonly hasTicket: boolean
  /** Whether the last read has shown the record on the ticket. A member that is alone stays so without it. */
  readonly hasRecord: boolean
}
