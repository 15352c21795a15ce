// Records which leases exist and the TTL that each was granted. A listing of all leases finds those that have ended or
// have no keys. Between two listings, a new lease that a key names is requested alone, as it may be short.

import { type LeaseId } from '../../../base/index.js'
import type { Endpoint } from '../../../client/index.js'
import type { Clock } from '../../../env/index.js'
import { etcdserverpb } from '../../../proto/index.js'
import { applyListing, encodeLeases, type LeaseTtls } from '../lease-log.js'
import { encodeRecord, RecordKind } from '../records.js'
import type { LogWriter } from './log-writer.js'

const { LeaseService } = etcdserverpb

/** Concurrent requests. Each lease costs one request, once. */
const LANES = 16
/**
 * When the new leases that wait outnumber the known ones by this many, the next listing comes early. It costs the
 * cluster less than their requests, and leaves out those that have ended, as most have after a pause of the archiver.
 */
const WANTED_SURPLUS_MAX = 100
/** The next listing also comes early after this many requests, which bounds the memory for their results. */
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
  /** TTLs that were requested alone since the last listing; 0 for a lease that had ended. */
  readonly #asked = new Map<LeaseId, number>()
  /** New leases whose TTLs are still to be requested. */
  readonly #wanted = new Set<LeaseId>()
  /** A new lease did not fit into `#wanted`. */
  #needsListing = false
  /** Time of the last listing; undefined if the next listing has to be complete. */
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

  /** Makes the next listing complete, as the log now belongs to another timeline. */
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
    // These are written again, since a new log may have begun, with the leases of the last listing only.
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

/** Returns the granted TTLs; 0 for a lease that has ended. `ids` is owned. */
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
