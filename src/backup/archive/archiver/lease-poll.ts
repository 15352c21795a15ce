// Records which leases exist and the TTL that each was granted.

import { type LeaseId } from '../../../base/index.js'
import type { Endpoint } from '../../../client/index.js'
import type { Clock } from '../../../env/index.js'
import { etcdserverpb } from '../../../proto/index.js'
import { applyListing, encodeLeases } from '../lease-log.js'
import { encodeRecord, RecordKind } from '../records.js'
import type { LogWriter } from './log-writer.js'

/** Concurrent requests. Each lease costs one request, once. */
const LANES = 16

export class LeasePoll {
  readonly #clock: Clock
  readonly #log: LogWriter
  readonly #known: Map<LeaseId, number>
  /** Time of the last listing; undefined if the next listing has to be complete. */
  #listedMs: number | undefined

  /** `known`: leases in the archive, whose TTLs need not be requested again. */
  constructor(clock: Clock, log: LogWriter, known: ReadonlyMap<LeaseId, number>) {
    this.#clock = clock
    this.#log = log
    this.#known = new Map(known)
  }

  has(id: LeaseId): boolean {
    return this.#known.has(id)
  }

  /** Makes the next listing complete, as the log now belongs to another timeline. */
  restart(): void {
    this.#listedMs = undefined
  }

  /**
   * Writes the changes since the last call.
   * @throws the errors of the calls
   */
  async list(member: Endpoint, timeoutMs: number, signal: AbortSignal): Promise<void> {
    const { LeaseService } = etcdserverpb
    const { methods } = LeaseService
    const askedMs = this.#clock.wallMs()
    const request = new etcdserverpb.LeaseLeasesRequest()
    const { leases } = await member.unary(LeaseService, methods.leaseLeases, request, { timeoutMs, signal })
    const listed = new Set(leases.map(({ id }) => id))
    const changes = new Map<LeaseId, number>()
    for (const id of this.#known.keys()) if (!listed.has(id)) changes.set(id, 0)
    const unknown = [...listed].filter((id) => !this.#known.has(id))
    const ask = async (): Promise<void> => {
      for (let id = unknown.pop(); id !== undefined; id = unknown.pop()) {
        const ttlRequest = new etcdserverpb.LeaseTimeToLiveRequest()
        ttlRequest.id = id
        const { grantedTtl } = await member.unary(LeaseService, methods.leaseTimeToLive, ttlRequest, {
          timeoutMs,
          signal,
        })
        // 0: the lease has ended since the listing.
        if (grantedTtl > 0) changes.set(id, grantedTtl)
      }
    }
    await Promise.all(Array.from({ length: LANES }, ask))
    applyListing(this.#known, { isWhole: false, ttls: changes })
    const previousMs = this.#listedMs
    this.#listedMs = askedMs
    this.#log.setLeases(new Map(this.#known), askedMs)
    const isWhole = previousMs === undefined
    if (!isWhole && changes.size === 0) return
    const kind = isWhole ? RecordKind.leases : RecordKind.leaseChanges
    const payload = encodeLeases(previousMs ?? 0, isWhole ? this.#known : changes)
    await this.#log.note(encodeRecord(kind, this.#clock.wallMs(), payload))
  }
}
