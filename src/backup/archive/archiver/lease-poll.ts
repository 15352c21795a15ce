// Records which leases exist and the TTL that each was granted. A periodic listing of all leases finds those that have
// ended or have no keys. When an event names a new lease, its TTL is requested at once, because a short lease may
// expire before the next listing.

import { type LeaseId } from '../../../base/index.ts'
import type { Endpoint } from '../../../client/index.ts'
import type { Clock } from '../../../env/index.ts'
import { etcdserverpb } from '../../../proto/index.ts'
import { applyListing, encodeLeases, type LeaseTtls } from '../lease-log.ts'
import { encodeRecord, RecordKind } from '../records.ts'
import type { LogWriter } from './log-writer.ts'

const { LeaseService } = etcdserverpb

/** Number of concurrent LeaseTimeToLive requests. One request is needed for each new lease. */
const LANES = 16
/**
 * The next listing comes early when the new leases outnumber the known ones by this many. One listing costs the cluster
 * less than a request for each lease. It also omits the leases that have ended, as most have when the archiver catches
 * up after an outage.
 */
const WANTED_SURPLUS_MAX = 100
/** The next listing comes early after this many TTL requests, which bounds the memory for their results. */
const ASKED_MAX = 100_000

interface Limits {
  readonly timeoutMs: number
  readonly signal: AbortSignal
}

export class LeasePoll {
  readonly #clock: Clock
  readonly #log: LogWriter
  /** Leases of the last listing. */
  readonly #known: Map<LeaseId, number>
  /** TTLs that were requested individually since the last listing; 0 for a lease that had already ended. */
  readonly #asked = new Map<LeaseId, number>()
  /** New leases whose TTLs are still to be requested. */
  readonly #wanted = new Set<LeaseId>()
  /** There are too many new leases to request one by one, so `askNew` lists all leases instead. */
  #needsListing = false
  /** Time of the last listing. Undefined makes the next one write all leases, and not only the changes. */
  #listedMs: number | undefined

  /** `known`: leases in the archive, whose TTLs need not be requested again. */
  constructor(clock: Clock, log: LogWriter, known: LeaseTtls) {
    this.#clock = clock
    this.#log = log
    this.#known = new Map(known)
  }

  /** Notes the lease of a key. Returns true if it is new, and so needs a call of `askNew`. */
  want(id: LeaseId): boolean {
    if (this.#known.has(id) || this.#asked.has(id)) return false
    this.#needsListing ||= this.#wanted.size >= this.#known.size + WANTED_SURPLUS_MAX || this.#asked.size >= ASKED_MAX
    if (!this.#needsListing) this.#wanted.add(id)
    return true
  }

  /** Makes the next listing write all leases, because a new timeline has no earlier list to which changes apply. */
  restart(): void {
    this.#listedMs = undefined
    this.#asked.clear()
  }

  /**
   * Writes the TTLs of the new leases.
   * @throws the errors of the calls
   */
  async askNew(member: Endpoint, limits: Limits): Promise<void> {
    if (this.#needsListing) return this.list(member, limits)
    const ttls = await askTtls(member, [...this.#wanted], limits)
    for (const [id, ttl] of ttls) {
      this.#wanted.delete(id)
      this.#asked.set(id, ttl)
      if (ttl === 0) ttls.delete(id)
    }
    if (ttls.size > 0) await this.#write(RecordKind.leaseChanges, this.#listedMs, ttls)
  }

  /**
   * Lists all leases, and writes the changes since the last listing.
   * @throws the errors of the calls
   */
  async list(member: Endpoint, limits: Limits): Promise<void> {
    const askedMs = this.#clock.wallMs()
    this.#wanted.clear()
    this.#needsListing = false
    const request = new etcdserverpb.LeaseLeasesRequest()
    const { leases } = await member.unary(LeaseService, LeaseService.methods.leaseLeases, request, limits)
    const listed = new Set(leases.map(({ id }) => id))
    const changes = new Map<LeaseId, number>()
    for (const id of this.#known.keys()) if (!listed.has(id)) changes.set(id, 0)
    // Write the individually requested TTLs again: a log that has begun since then has only the last listing.
    for (const [id, ttl] of this.#asked) if (ttl > 0) changes.set(id, listed.has(id) ? ttl : 0)
    const unknown = [...listed].filter((id) => !this.#known.has(id) && !changes.has(id))
    for (const [id, ttl] of await askTtls(member, unknown, limits)) if (ttl > 0) changes.set(id, ttl)
    applyListing(this.#known, { isWhole: false, ttls: changes })
    this.#asked.clear()
    for (const id of changes.keys()) this.#wanted.delete(id)
    const previousMs = this.#listedMs
    this.#listedMs = askedMs
    this.#log.setLeases(new Map(this.#known), askedMs)
    if (previousMs === undefined) await this.#write(RecordKind.leases, previousMs, this.#known)
    else if (changes.size > 0) await this.#write(RecordKind.leaseChanges, previousMs, changes)
  }

  #write(kind: number, previousMs: number | undefined, ttls: LeaseTtls): Promise<void> {
    return this.#log.note(encodeRecord(kind, this.#clock.wallMs(), encodeLeases(previousMs ?? 0, ttls)))
  }
}

/** Requests the granted TTL of each lease; 0 for a lease that has ended. Empties `ids`. */
const askTtls = async (member: Endpoint, ids: LeaseId[], limits: Limits): Promise<Map<LeaseId, number>> => {
  const ttls = new Map<LeaseId, number>()
  const ask = async (): Promise<void> => {
    for (let id = ids.pop(); id !== undefined; id = ids.pop()) {
      const request = new etcdserverpb.LeaseTimeToLiveRequest()
      request.id = id
      const { grantedTtl } = await member.unary(LeaseService, LeaseService.methods.leaseTimeToLive, request, limits)
      ttls.set(id, Math.max(0, grantedTtl))
    }
  }
  await Promise.all(Array.from({ length: LANES }, ask))
  return ttls
}
