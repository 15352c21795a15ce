// Records every write of the kill test and its outcome, and compares them with the history that the server shows.
import { AcknowledgedWrites } from '../support/ledger.ts'
import type { Event } from '../support/messages.ts'
import { describeEvent, Model, type Change } from './kill-model.ts'

export type WriteKind = 'put' | 'txn' | 'delete' | 'move' | 'revoke'

/** One write. Its outcome is open until the server responds; after a crash open writes may have been applied or not. */
export interface Write {
  readonly kind: WriteKind
  /** Changes of the write. A revocation lists none: it deletes the keys of the lease. */
  readonly changes: readonly Change[]
  /** The revoked lease. */
  readonly revokes?: string
}

export interface Lease {
  /** Whether the server may revoke it on its own. */
  readonly expires: boolean
  /** `asked` and `ending`: without a response the lease may exist or not. */
  state: 'asked' | 'granted' | 'ending' | 'ended'
}

export class HistoryLedger {
  readonly model = new Model()
  readonly leases = new Map<string, Lease>()
  acknowledged = 0
  /** Newest revision in any response. */
  newestAnswered = 1
  /** Newest revision whose events were compared with the writes. */
  verified = 1
  readonly #open = new Set<Write>()
  readonly #acknowledged = new AcknowledgedWrites<Write>(describeWrite)
  /** Events of verified revisions, until they are compacted. */
  readonly #history = new Map<number, string>()

  begin(write: Write): Write {
    this.#open.add(write)
    return write
  }

  /**
   * Confirms a write. `changed` reports whether the response shows that it made a revision; undefined when it does not
   * tell.
   * @throws when another write has that revision.
   */
  confirm(write: Write, revision: number, changed: boolean | undefined): void {
    this.acknowledged++
    this.newestAnswered = Math.max(this.newestAnswered, revision)
    if (changed === undefined) return
    this.#open.delete(write)
    if (changed) this.#acknowledged.add(revision, write)
  }

  /**
   * The server refused the write because a lease is missing.
   * @throws when it must exist.
   */
  refuse(write: Write): void {
    this.#open.delete(write)
    const named = [write.revokes ?? '0', ...write.changes.map(({ lease }) => lease)].filter((lease) => lease !== '0')
    const gone = named.some((lease) => {
      const known = this.leases.get(lease)
      return known === undefined || known.expires || (write.revokes === undefined && known.state !== 'granted')
    })
    if (!gone) throw new Error(`refused although its lease is there: ${describeWrite(write)}`)
  }

  /**
   * Compares events with the writes: `history` holds every revision after `verified`, in order. Writes whose outcome is
   * still open afterwards were not applied and must never appear.
   * @throws with the first difference.
   */
  verify(history: ReadonlyMap<number, readonly Event[]>, last: number): void {
    while (this.verified < last) {
      const revision = this.verified + 1
      const events = history.get(revision)
      if (events === undefined) throw new Error(`revision ${revision} of ${last} has no events`)
      this.#verifyRevision(revision, events)
      this.verified = revision
    }
    // The writes that are left have a revision that the store never reached.
    const [lost] = this.#acknowledged.lost(() => false)
    if (lost !== undefined) throw new Error(lost)
    for (const [id, { state }] of this.leases) {
      const keys = state === 'ended' ? this.model.keysOfLease(id) : []
      if (keys.length > 0) throw new Error(`lost: the end of lease ${id}, which has ${keys.join(' ')}`)
    }
    this.#open.clear()
  }

  /**
   * Compares the leases and determines the outcome of those without a response.
   * @throws with the first difference.
   */
  verifyLeases(there: ReadonlySet<string>): void {
    for (const id of there) if (!this.leases.has(id)) throw new Error(`lease ${id} was never asked for`)
    for (const [id, lease] of this.leases) {
      if (there.has(id)) {
        if (lease.state === 'ended') throw new Error(`lost: the end of lease ${id}`)
        lease.state = 'granted'
      } else {
        if (lease.state === 'granted' && !lease.expires) throw new Error(`lost: lease ${id}`)
        // It may have expired after the last verified revision: its deletions then come with the next ones.
        if (this.model.keysOfLease(id).length === 0) this.leases.delete(id)
        else lease.state = 'ending'
      }
    }
  }

  /** @throws when a verified revision reads differently now. */
  compareAgain(history: ReadonlyMap<number, readonly Event[]>): void {
    for (const [revision, events] of history) {
      const before = this.#history.get(revision)
      if (before === undefined) continue
      const now = events.map(describeEvent).join('\n')
      if (now !== before) throw new Error(`revision ${revision} changed from\n${before}\nto\n${now}`)
    }
  }

  /** Drops the revisions that a compaction at `revision` removed. */
  forget(revision: number): void {
    for (const known of this.#history.keys()) {
      if (known > revision) break
      this.#history.delete(known)
    }
  }

  #verifyRevision(revision: number, events: readonly Event[]): void {
    const shown = events.map(describeEvent)
    const write = this.#acknowledged.take(revision) ?? this.#openWriteOf(events)
    const changes = write === undefined ? this.#expiryOf(events) : this.#changesOf(write)
    if (changes === undefined) throw new Error(`revision ${revision} belongs to no write:\n${this.#explain(events)}`)
    const expected = this.model.apply(revision, changes)
    if (expected.join('\n') !== shown.join('\n')) {
      const what = write === undefined ? 'an expired lease' : describeWrite(write)
      throw new Error(`revision ${revision}, ${what}: expected\n${expected.join('\n')}\nfound\n${shown.join('\n')}`)
    }
    if (write !== undefined) this.#open.delete(write)
    this.#history.set(revision, shown.join('\n'))
  }

  #changesOf(write: Write): readonly Change[] {
    return write.revokes === undefined ? write.changes : this.#deletionsOf(write.revokes)
  }

  #deletionsOf(lease: string): Change[] {
    return this.model.keysOfLease(lease).map((key) => ({ key, valueId: undefined, lease: '0' }))
  }

  /**
   * Returns the write without response that made these events, found by its value or by the keys that only its writer
   * deletes.
   */
  #openWriteOf(events: readonly Event[]): Write | undefined {
    const shown = events.map(describeEvent)
    for (const write of this.#open) {
      const puts = write.changes.filter(({ valueId }) => valueId !== undefined)
      if (puts.some(({ key, valueId }) => shown.some((event) => event.startsWith(`${key}=${valueId} `)))) return write
      if (puts.length > 0) continue
      const keys = this.#changesOf(write).map(({ key }) => key)
      const isDeletionOf = ({ type, kv }: Event): boolean => type === 1 && keys.includes(kv.key.toString('latin1'))
      if (keys.length === events.length && events.every(isDeletionOf)) return write
    }
    return undefined
  }

  #explain(events: readonly Event[]): string {
    const lines = events.map((event) => {
      const before = this.model.live.get(event.kv.key.toString('latin1'))
      const lease = JSON.stringify(this.leases.get(before?.lease ?? '0') ?? 'none')
      return `${describeEvent(event)}; before: ${JSON.stringify(before)}, its lease: ${lease}`
    })
    return lines.join('\n')
  }

  #expiryOf(events: readonly Event[]): Change[] | undefined {
    const key = events[0]?.kv.key.toString('latin1') ?? ''
    const lease = this.model.live.get(key)?.lease
    if (lease === undefined || this.leases.get(lease)?.expires !== true) return undefined
    return this.#deletionsOf(lease)
  }
}

const describeWrite = ({ kind, changes, revokes }: Write): string =>
  `${kind} ${revokes ?? changes.map(({ key, valueId }) => `${key}=${valueId ?? 'deleted'}`).join(' ')}`
