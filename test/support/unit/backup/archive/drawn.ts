// Draws an archive record by record, so that a search knows what each of its files holds.

import { encodeLeases } from '#src/backup/archive/lease-log.ts'
import { fullSnapshotName, logName } from '#src/backup/archive/names.ts'
import { encodeRecord, encodeSeenRevision, encodeStartRecord, RecordKind } from '#src/backup/archive/records.ts'
import { type LeaseId, leaseId, NO_LEASE } from '#src/base/index.ts'
import type { SeededRandom } from '../../base.ts'
import { History, watchResponse } from './history.ts'

export const LOG_AGE_MAX_MS = 30_000
/** A lease that keys name, and that no listing has. */
export const UNLISTED_LEASE = leaseId(1000n)

interface Moment {
  readonly timeMs: number
  readonly revision: number
}

export interface DrawnLog {
  readonly name: string
  readonly writer: string
  readonly after: number
  readonly timeMs: number
  /** Each with the revision of its events, or else the one before it. */
  readonly records: { readonly bytes: Uint8Array; readonly revision: number }[]
}

interface DrawnLease {
  readonly id: LeaseId
  readonly ttl: number
  /** Times of the first listing that has it, and of the last one. */
  firstMs: number
  lastMs: number
}

/** Its archivers list the leases at every step. Times are whole seconds, as in the names of files. */
export class DrawnTimeline {
  readonly id: string
  readonly history = new History()
  readonly logs: DrawnLog[] = []
  readonly fulls: (Moment & { readonly name: string })[] = []
  /** Times at which an archiver knew the revision of the cluster. */
  readonly marks: Moment[] = []
  readonly leases: DrawnLease[] = []
  /** Times at which archivers started. */
  readonly startsMs: number[] = []
  nowMs: number
  readonly #random: SeededRandom
  readonly #keys: readonly string[]
  readonly #archivers: number
  readonly #renewPercent: number
  #open: DrawnLog[] = []
  #archived: number

  constructor(random: SeededRandom, startMs: number) {
    this.id = random.bytes(4).toString('hex')
    this.nowMs = startMs
    this.#random = random
    this.#keys = ['a', 'b', ...random.pick([['c'], ['/registry', '/registry-a', '/registry/a']])]
    this.#archivers = random.pick([1, 1, 2])
    this.#renewPercent = random.pick([0, 30, 100])
    for (let left = 1 + random.below(8); left > 0; left--) this.#change()
    this.#archived = this.history.revision
    this.#start()
    this.#snapshot()
    this.marks.push(this.fulls[0]!)
    for (let left = 4 + random.below(20); left > 0; left--) this.#step()
    this.#list(1000, undefined)
    this.#confirm()
  }

  /** TTLs of the leases that exist now. */
  get ttls(): Map<LeaseId, number> {
    return new Map(this.leases.filter(({ lastMs }) => lastMs === Infinity).map(({ id, ttl }) => [id, ttl]))
  }

  #step(): void {
    const random = this.#random
    const attached = this.history.live(this.#archived).map(({ lease }) => lease)
    const ended = this.leases.find(
      ({ id, firstMs, lastMs }) =>
        firstMs < lastMs && lastMs === Infinity && !attached.includes(id) && random.chance(30),
    )
    if (ended !== undefined) ended.lastMs = this.nowMs
    const gapMs = random.pick([1000, 1000, 2000, 10_000, 15_000, 16_000, 70_000])
    if (random.chance(12)) {
      this.nowMs += gapMs
      for (let left = random.below(3); left > 0; left--) this.#change()
      this.#start()
    } else {
      this.#list(gapMs, ended)
      const [id, ttl] = [leaseId(BigInt(random.pick([1, -1]) * (this.leases.length + 1))), 100 + random.below(100)]
      if (random.chance(30)) this.leases.push({ id, ttl, firstMs: Infinity, lastMs: Infinity })
      if (random.chance(70)) this.#change()
    }
    if (this.#archived === this.history.revision) return this.#confirm()
    while (this.#archived < this.history.revision) this.#archiveNext()
    if (random.chance(20)) this.#snapshot()
  }

  #change(): void {
    const random = this.#random
    const names = [...new Set(Array.from({ length: 1 + random.below(3) }, () => random.pick(this.#keys)))]
    if (random.chance(50)) this.history.toggle(names)
    else this.history.put(names, random.pick([NO_LEASE, UNLISTED_LEASE, ...this.ttls.keys()]))
  }

  #start(): void {
    for (const lease of this.leases) lease.firstMs = Math.min(lease.firstMs, this.nowMs)
    this.startsMs.push(this.nowMs)
    this.#open = Array.from({ length: this.#archivers }, () => this.#begin(this.#random.bytes(4).toString('hex')))
  }

  #begin(writer: string): DrawnLog {
    const [after, timeMs, ttls] = [this.#archived, this.nowMs, this.ttls]
    const log = { name: logName(after, timeMs, this.id, writer), writer, after, timeMs, records: [] }
    this.logs.push(log)
    for (const { id, firstMs } of this.leases) if (firstMs > timeMs) ttls.delete(id)
    this.#add([log], RecordKind.start, encodeStartRecord({ format: 1, cluster: 'c', after }))
    this.#add([log], RecordKind.leases, encodeLeases(0, ttls))
    return log
  }

  #list(afterMs: number, ended: DrawnLease | undefined): void {
    const previousMs = this.nowMs
    this.nowMs += afterMs
    const changes = new Map(ended === undefined ? [] : [[ended.id, 0]])
    for (const lease of this.leases.filter(({ firstMs }) => firstMs === Infinity)) {
      lease.firstMs = this.nowMs
      changes.set(lease.id, lease.ttl)
    }
    if (changes.size > 0) this.#add(this.#open, RecordKind.leaseChanges, encodeLeases(previousMs, changes))
  }

  #confirm(): void {
    this.#add(this.#open, RecordKind.seen, encodeSeenRevision(this.#archived))
    this.marks.push({ timeMs: this.nowMs, revision: this.#archived })
  }

  #archiveNext(): void {
    const random = this.#random
    const isOver = (ageMs: number): boolean =>
      ageMs >= LOG_AGE_MAX_MS || (ageMs > 0 && random.chance(this.#renewPercent))
    this.#open = this.#open.map((log) => (isOver(this.nowMs - log.timeMs) ? this.#begin(log.writer) : log))
    for (const events = this.history.events(++this.#archived); events.length > 0;)
      this.#add(this.#open, RecordKind.events, watchResponse(events.splice(0, 1 + random.below(3)), events.length > 0))
    this.marks.push({ timeMs: this.nowMs, revision: this.#archived })
  }

  #snapshot(): void {
    const [revision, timeMs] = [this.#archived, this.nowMs]
    this.fulls.push({ name: fullSnapshotName(revision, timeMs, this.id), revision, timeMs })
  }

  #add(logs: readonly DrawnLog[], kind: number, payload: Uint8Array): void {
    const bytes = encodeRecord(kind, this.nowMs, payload)
    for (const { records } of logs) records.push({ bytes, revision: this.#archived })
  }
}
