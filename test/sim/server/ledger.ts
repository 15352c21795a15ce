// The record of what clients did and saw, and its check. One ledger lasts until a runbook may lose writes.
//
// A recorder watches all keys, and its events are the ground truth: the operator compacts only what it has seen. The
// checkers of the chaos tests then place every operation at its revision, execute it on a plain model, and compare the
// order with the times of calls and responses.

import { crc32 } from '@node-rs/crc32'
import { etcdserverpb, messageOf, mvccpb } from '#src/proto/index.ts'
import { checkMembersGoForward, checkNotFromTheFuture, checkRealTime } from '../../stress/chaos/check/order.ts'
import { placeOperations } from '../../stress/chaos/check/place.ts'
import { type Change, Truth, checkTruth, sameChanges } from '../../stress/chaos/check/truth.ts'
import { checkWatches } from '../../stress/chaos/check/watch.ts'
import type { KeyRange, KeyValue, Operation, WatchEvent, WatchSegment } from '../../stress/chaos/history.ts'
import { ProcessClock } from '../client/clock.ts'
import { Client, rpcsOf } from './client.ts'
import type { World } from './world.ts'

export const WATCH = rpcsOf(etcdserverpb.WatchService)
export const ALL_KEYS = { key: '!', end: '~' }
export const bytes = (text: string): Uint8Array => Buffer.from(text, 'latin1')
export const bytesOf = ({ key, end }: KeyRange) => ({ key: bytes(key), rangeEnd: bytes(end ?? '') })
const textOf = (data: Uint8Array): string => Buffer.from(data.buffer, data.byteOffset, data.length).toString('latin1')

/** Returns a short text for a value: its unique head, and the checksum of a longer one. */
export const nameOfValue = (value: Uint8Array): string =>
  value.length <= 16 ? textOf(value) : `${textOf(value.subarray(0, 16)).split(';')[0]};${crc32(value).toString(16)}`

export function keyValueOf(encoded: Uint8Array): KeyValue {
  const { key, value, createRevision, modRevision, version, lease } = mvccpb.KeyValueCodec.decode(encoded)
  return {
    key: textOf(key),
    value: nameOfValue(value),
    createRevision,
    modRevision,
    version,
    lease: Number(lease) || undefined,
  }
}

export function eventOf(encoded: Uint8Array): WatchEvent {
  const { type, kv, prevKv } = mvccpb.EventCodec.decode(encoded)
  const previous = prevKv === undefined ? null : keyValueOf(prevKv)
  return { type: type === mvccpb.EventType.DELETE ? 'delete' : 'put', kv: keyValueOf(kv!), previous }
}

/** History that a new ledger continues. */
export interface Heritage {
  /** Revision before the first change. Changes up to there are the keys that a jump of the revision has kept. */
  readonly firstRevision: number
  readonly changes: readonly Change[]
  /** Revision up to which nothing may be lost. */
  readonly keptRevision: number
}

export interface LeaseRecord {
  readonly id: number
  readonly ttl: number
  /** Time until which the cluster has promised it. */
  promisedMs: number
  /** Time at which a client first asked to revoke it. */
  revokedMs: number
}

export class Ledger {
  /** Clock of all clients that write here. */
  readonly clock: ProcessClock
  readonly operations: Operation[] = []
  readonly segments: WatchSegment[] = []
  readonly leases = new Map<number, LeaseRecord>()
  /** Open watch streams, each with what it lacks. */
  readonly awaited = new Set<() => string>()
  /** Keys of locks that clients hold, with the revision of the grant. */
  readonly held = new Map<string, number>()
  changes: Change[]
  /** Newest revision that the recorder has seen. */
  revision: number
  /** Highest revision whose compaction was acknowledged. */
  compacted = 0
  /** Revision before the first operation. */
  startRevision = 1
  readonly #world: World
  #heritage: Heritage
  /** Times at which the recorder saw the revisions that delete keys. */
  readonly #deletedMs = new Map<number, number>()

  constructor(world: World, heritage: Heritage = { firstRevision: world.firstRevision, changes: [], keptRevision: 1 }) {
    this.#world = world
    this.#heritage = heritage
    this.revision = world.firstRevision = heritage.firstRevision
    this.changes = heritage.changes.filter(({ kv }) => kv.modRevision <= heritage.firstRevision)
    this.clock = new ProcessClock(world.timeline)
    void this.#record(new Client(world, this.clock, 'recorder'))
  }

  /** Returns the history so far, for a runbook that must keep it up to `keptRevision`. */
  heritage(keptRevision: number): Heritage {
    return { firstRevision: this.#heritage.firstRevision, changes: this.changes, keptRevision }
  }

  /** Returns the highest revision that a member, or any, has reported to a client. */
  reportedBy(member?: string): number {
    return this.operations.reduce(
      (max, each) => Math.max(max, each.member === (member ?? each.member) ? (each.answer?.revision ?? 0) : 0),
      1,
    )
  }

  /** Draws a revision that exists or has existed: a recent one, or one at an edge of the history. */
  drawRevision(): number {
    const { random, compacted } = this.#world
    if (random.chance(40)) return Math.max(1, this.revision - random.below(40))
    const deleted = this.changes.findLast(({ type }) => type === 'delete')?.kv.modRevision ?? 1
    const edge = random.pick([this.revision, deleted, compacted || this.startRevision])
    return Math.max(1, Math.min(this.revision, edge + random.pick([-1, 0, 0, 1])))
  }

  /** Ends the clients, and checks what they saw. Unless `isComplete`, the recorder may lack the last revisions. */
  close(isComplete: boolean): void {
    this.clock.end()
    this.#world.network.release(this.clock)
    const isKnown = (revision = 0): boolean => isComplete || revision <= this.revision
    const operations = this.operations.filter(({ answer }) => isKnown(answer?.revision))
    const segments = this.segments.map((segment) => {
      const end = segment.messages.findIndex(({ revision }) => !isKnown(revision))
      return end < 0 ? segment : { ...segment, messages: segment.messages.slice(0, end) }
    })
    const truth = new Truth(this.changes, this.#world.firstRevision)
    const leaseEnds = leaseEndsIn(truth)
    const isExplained = (revision: number): boolean =>
      revision <= this.startRevision ||
      leaseEnds.has(revision) ||
      truth.changesAt(revision).every(({ kv }) => kv.key.startsWith('queue/'))
    const { placed, violations } = placeOperations(operations, truth, isExplained)
    const found = [
      ...violations,
      ...checkTruth(this.changes, truth.firstRevision),
      ...checkRealTime(placed),
      ...checkNotFromTheFuture(placed),
      ...checkMembersGoForward(placed),
      ...checkWatches(segments, truth),
    ]
    for (const { rule, text } of found) this.#world.violate(rule, text)
    for (const [revision, id] of leaseEnds) {
      const [lease, endedMs = Infinity] = [this.leases.get(id), this.#deletedMs.get(revision)]
      if (lease !== undefined && endedMs < Math.min(lease.promisedMs, lease.revokedMs))
        this.#world.violate('early lease', `lease ${id} ended by ${endedMs}, not at ${lease.promisedMs}`)
    }
    const { changes, keptRevision } = this.#heritage
    // Either recorder may have ended before that revision.
    const known = Math.min(keptRevision, this.revision, changes.at(-1)?.kv.modRevision ?? 1)
    const kept = (all: readonly Change[]) => all.filter(({ kv }) => kv.modRevision <= known)
    if (
      !sameChanges(kept(changes), kept(this.changes)) ||
      (this.startRevision > 1 && this.startRevision < keptRevision)
    )
      this.#world.violate('lost write', `a runbook has lost or changed revisions up to ${keptRevision}`)
  }

  async #record(client: Client): Promise<never> {
    const { random, timeline } = this.#world
    for (;;) {
      const createRequest = messageOf(etcdserverpb.WatchCreateRequest, {
        key: bytes(ALL_KEYS.key),
        rangeEnd: bytes(ALL_KEYS.end),
        startRevision: this.revision + 1,
      })
      const request = messageOf(etcdserverpb.WatchRequest, { createRequest })
      await client.stream(random.pick(this.#world.machines), WATCH.watch, request, { patienceMs: 3000 }, (response) => {
        if (response.compactRevision > 0) this.#inherit(response.compactRevision)
        if (/auth/.test(response.cancelReason)) client.forgetToken()
        for (const { type, kv } of response.events.map(eventOf)) {
          this.changes.push({ type, kv })
          this.revision = kv.modRevision
          if (type === 'put') continue
          this.#deletedMs.set(kv.modRevision, timeline.nowMs)
          if (kv.modRevision > (this.held.get(kv.key) ?? Infinity))
            this.#world.violate(
              'two holders',
              `revision ${kv.modRevision} deletes ${kv.key}, whose client holds the lock`,
            )
        }
        return !response.canceled
      })
      await client.sleep(20)
    }
  }

  /** Takes the compacted revisions from the history before. */
  #inherit(compacted: number): void {
    const { changes } = this.#heritage
    if (compacted > (changes.at(-1)?.kv.modRevision ?? 0))
      return this.#world.violate(
        'watch reliable',
        `revision ${compacted} is compacted, and the recorder is at ${this.revision}`,
      )
    this.changes = changes.filter(({ kv }) => kv.modRevision <= compacted)
    this.revision = compacted
  }
}

/** Returns the revisions that delete all keys of one lease and no other, each with that lease. */
function leaseEndsIn(truth: Truth): Map<number, number> {
  const ends = new Map<number, number>()
  const keyCounts = new Map<number | undefined, number>()
  const count = (lease: number | undefined, more: number) => keyCounts.set(lease, (keyCounts.get(lease) ?? 0) + more)
  for (const { lease } of truth.range(ALL_KEYS, truth.firstRevision)) count(lease, 1)
  for (let revision = truth.firstRevision + 1; revision <= truth.revision; revision++) {
    const changes = truth.changesAt(revision)
    const before = changes.map(({ kv }) => truth.at(kv.key, revision - 1)?.lease)
    for (const lease of before) count(lease, -1)
    for (const { kv } of changes) count(kv.lease, 1)
    const [lease] = before
    // Clients delete the keys of locks, and no other leased ones.
    const isEnd = ({ type, kv }: Change, i: number): boolean =>
      type === 'delete' && before[i] === lease && kv.key.startsWith('lease/')
    if (lease !== undefined && keyCounts.get(lease) === 0 && changes.every(isEnd)) ends.set(revision, lease)
  }
  return ends
}
