// Lease records of a log. Events name the lease of a key, but neither its TTL nor when it was granted or revoked, so
// the archiver lists all leases from time to time and records the changes.
//
//   0    f64   time of the previous listing, ms; 0 in a complete list
//   8    i64   lease id                                } for each
//   16   i64   granted TTL, seconds; 0: it has ended   }
//
// All little-endian. `leases` replaces the known leases, `leaseChanges` updates them.

import { type LeaseId, bufferOf, leaseId } from '../../base/index.ts'

export type LeaseTtls = ReadonlyMap<LeaseId, number>

/** Changes between two listings of the leases. */
export interface LeaseListing {
  readonly timeMs: number
  /** Time of the previous listing, when the ended leases still existed; 0 in a complete list. */
  readonly previousMs: number
  readonly isWhole: boolean
  /** Granted TTLs in seconds; 0 for ended leases. */
  readonly ttls: LeaseTtls
}

const ENTRY_BYTES = 16
const HEAD_BYTES = 8

export const encodeLeases = (previousMs: number, ttls: LeaseTtls): Uint8Array => {
  const bytes = Buffer.alloc(HEAD_BYTES + ttls.size * ENTRY_BYTES)
  bytes.writeDoubleLE(previousMs, 0)
  let at = HEAD_BYTES
  for (const [id, ttl] of ttls) {
    bytes.writeBigInt64LE(id, at)
    bytes.writeBigInt64LE(BigInt(ttl), at + 8)
    at += ENTRY_BYTES
  }
  return bytes
}

/** Returns undefined for an invalid payload. */
export const decodeLeases = (payload: Uint8Array, timeMs: number, isWhole: boolean): LeaseListing | undefined => {
  if (payload.length % ENTRY_BYTES !== HEAD_BYTES) return undefined
  const bytes = bufferOf(payload)
  const ttls = new Map<LeaseId, number>()
  for (let at = HEAD_BYTES; at < bytes.length; at += ENTRY_BYTES) {
    const ttl = Number(bytes.readBigInt64LE(at + 8))
    if (!Number.isSafeInteger(ttl) || ttl < 0) return undefined
    ttls.set(leaseId(bytes.readBigInt64LE(at)), ttl)
  }
  return { timeMs, previousMs: bytes.readDoubleLE(0), isWhole, ttls }
}

/** Applies a listing to `known`, which then holds the leases that existed at its time. */
export const applyListing = (
  known: Map<LeaseId, number>,
  { isWhole, ttls }: Pick<LeaseListing, 'isWhole' | 'ttls'>,
): void => {
  if (isWhole) known.clear()
  for (const [id, ttl] of ttls) {
    if (ttl === 0) known.delete(id)
    else known.set(id, ttl)
  }
}

/**
 * Returns the leases that were listed both before and after `pointMs`; undefined if there is no listing before it.
 * `listings` are those of all archivers, oldest first.
 */
export const leasesAt = (listings: readonly LeaseListing[], pointMs: number): LeaseTtls | undefined => {
  const known = new Map<LeaseId, number>()
  let lastMs: number | undefined
  for (const listing of listings) {
    const { timeMs, isWhole, ttls } = listing
    if (timeMs <= pointMs) applyListing(known, listing)
    else if (lastMs === undefined) return undefined
    else if ((isWhole ? lastMs : listing.previousMs) <= pointMs) {
      for (const id of known.keys()) if ((ttls.get(id) ?? (isWhole ? 0 : 1)) === 0) known.delete(id)
    }
    lastMs = timeMs
  }
  return lastMs === undefined ? undefined : known
}

/**
 * Returns the granted TTL of a lease. Uses the last listing up to `pointMs` that contains the lease, or else the first
 * later listing that does.
 */
export const grantedTtlAt = (listings: readonly LeaseListing[], id: LeaseId, pointMs: number): number | undefined => {
  let found: number | undefined
  for (const { timeMs, ttls } of listings) {
    const ttl = ttls.get(id)
    if (ttl === undefined || ttl === 0) continue
    if (timeMs > pointMs) return found ?? ttl
    found = ttl
  }
  return found
}
