// A member's ticket for the witness, as it is stored: one line of JSON.

import { type MemberId, hexId, index, isHexId, memberId, parseFields } from '../../base/index.ts'
import type { Ticket } from '../../core/raft/index.ts'
import { isCount } from './record.ts'

/** Holds the bytes of one ticket. Both calls are durable when they resolve, and never overlap. */
export interface TicketStorage {
  /** The content at the start; undefined without a ticket. */
  readonly bytes: Uint8Array | undefined
  save(bytes: Uint8Array): Promise<void>
  erase(): Promise<void>
}

export const encodeTicket = (self: MemberId, { id, partner, index }: Ticket): Uint8Array =>
  Buffer.from(`${JSON.stringify({ witnessTicket: id, member: hexId(self), partner: hexId(partner), index })}\n`)

/** Returns undefined for another member's ticket, or a corrupt one. A member without a ticket only cannot claim. */
export function decodeTicket(self: MemberId, bytes: Uint8Array): Ticket | undefined {
  const { witnessTicket: id, member, partner, index: at } = parseFields(new TextDecoder().decode(bytes))
  if (member !== hexId(self) || !isCount(id) || id === 0 || !isHexId(partner) || !isCount(at)) return undefined
  return { id, partner: memberId(BigInt(`0x${partner}`)), index: index(at) }
}
