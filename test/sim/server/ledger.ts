// The record of what clients did and saw, and its check. One ledger lasts until a runbook may lose writes.
//
// A recorder watches all keys, and its events are the ground truth: the operator compacts only what it has seen. The
// checkers of the chaos tests then place every operation at its revision, execute it on a plain model, and compare the
// order with the times of calls and responses.

import { crc32 } from '@node-rs/crc32'
import { etcdserverpb, messageOf, mvccpb } from '#src/proto/index.js'
import { checkMembersGoForward, checkNotFromTheFuture, checkRealTime } from '../../stress/chaos/check/order.js'
import { placeOperations } from '../../stress/chaos/check/place.js'
import { type Change, Truth, checkTruth, sameChanges } from '../../stress/chaos/check/truth.js'
import { checkWatches } from '../../stress/chaos/check/watch.js'
import type { KeyValue, Operation, WatchEvent, WatchSegment } from '../../stress/chaos/history.js'
import { ProcessClock } from '../client/clock.js'
import { Client, rpcsOf } from './client.js'
import type { World } from './world.js'

export const WATCH = rpcsOf(etcdserverpb.WatchService)
export const ALL_KEYS = { key: '!', end: '~' }
export const bytes = (text: string): Uint8Array => Buffer.from(text, 'latin1')
const textOf = (data: Uint8Array): string => Buffer.from(data.buffer, data.byteOffset, data.length).toString('latin1')

/** Returns a short text for a value: its unique head, and the checksum of a longer one. */
export const nameOfValue = (value: Uint8Array): string =>
  value.length <= 16 ? textOf(value) : `${textOf(value.subarray(0, 16)).split(';')[0]};${crc32(value).toString(16)}`

export function keyValueOf(encoded: Uint8Array): KeyValue {
  const { key, value, createRevision, modRevision, version } = mvccpb.KeyValueCodec.decode(encoded)
  return { key: textOf(key), value: nameOfValue(value), createRevision, modRevision, version }
}

export function eventOf(encoded: Uint8Array): WatchEvent {
  const { type, kv, prevKv } = mvccpb.EventCodec.decode(encoded)
  const previous = prevKv === undefined ? null : keyValueOf(prevKv)
  return { type: type === mvccpb.EventType.DELETE ? 'delete' : 'put', kv: keyValueOf(kv!), previous }
}

/** History that a new ledger continues. */
export interface Heritage {
  readonly changes: readonly Change[]
  /** Revision up to which nothing may be lost. */
  readonly keptRevision: number
}

export interface LeaseRecord {
  /** Time until which the cluster has promised it. */
  promisedMs: number
  isRevoked: boolean
}

export class Ledger {
  /** Clock of all clients that write here. */
  readonly clock: ProcessClock
  readonly operations: Operation[] = []
  readonly segments: WatchSegment[] = []
  /** Leases by the prefix of their keys. */
  readonly leases = new Map<string, LeaseRecord>()
  /** Keys of locks that clients hold, with the revision of the grant. */
  readonly held = new Map<string, number>()
  changes: Change[] = []
  /** Newest revision that the recorder has seen. */
  revision = 1
  /** Revision before the first operation. */
  startRevision = 1
  readonly #world: World
  #heritage: Heritage
  /** Times at which the recorder saw keys of leases end. */
  readonly #endedMs = new Map<string, number>()

  constructor(world: World, heritage: Heritage = { changes: [], keptRevision: 1 }) {
    this.#world = world
    this.#heritage = heritage
    this.clock = new ProcessClock(world.timeline)
    void this.#record(new Client(world, this.clock, 'recorder'))
  }

  /** Returns the highest revision that a member has reported to a client. */
  reportedBy(member: string): number {
    return this.operations.reduce(
      (max, each) => Math.max(max, each.member === member ? (each.answer?.revision ?? 0) : 0),
      1,
    )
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
    const truth = new Truth(this.changes)
    const { placed, violations } = placeOperations(operations, truth, (revision) => this.#isExplained(truth, revision))
    const found = [
      ...violations,
      ...checkTruth(this.changes),
      ...checkRealTime(placed),
      ...checkNotFromTheFuture(placed),
      ...checkMembersGoForward(placed),
      ...checkWatches(segments, truth),
    ]
    for (const { rule, text } of found) this.#world.violate(rule, text)
    for (const [prefix, endedMs] of this.#endedMs) {
      const promisedMs = this.leases.get(prefix)?.promisedMs ?? 0
      if (endedMs < promisedMs)
        this.#world.violate('early lease', `${prefix} ended by ${endedMs}, not at ${promisedMs}`)
    }
    const { changes, keptRevision } = this.#heritage
    const kept = (all: readonly Change[]) =>
      all.filter(({ kv }) => kv.modRevision <= Math.min(keptRevision, this.revision))
    if (
      !sameChanges(kept(changes), kept(this.changes)) ||
      (this.startRevision > 1 && this.startRevision < keptRevision)
    )
      this.#world.violate('lost write', `a runbook has lost or changed revisions up to ${keptRevision}`)
  }

  /** Reports whether a revision is from before this ledger, of a lock or an election, or the end of a whole lease. */
  #isExplained(truth: Truth, revision: number): boolean {
    const changes = truth.changesAt(revision)
    if (revision <= this.startRevision || changes.every(({ kv }) => kv.key.startsWith('queue/'))) return true
    const prefix = leasePrefixOf(changes[0]!.kv.key)
    if (prefix === undefined || changes.some(({ type, kv }) => type === 'put' || !kv.key.startsWith(prefix)))
      return false
    return truth.range({ key: prefix, end: `${prefix}~` }, revision).length === 0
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
          const prefix = leasePrefixOf(kv.key)
          if (prefix !== undefined && this.leases.get(prefix)?.isRevoked === false)
            this.#endedMs.set(prefix, timeline.nowMs)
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

const leasePrefixOf = (key: string): string | undefined => /^lease\/\d+\//.exec(key)?.[0]
