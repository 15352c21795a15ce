// Connects the changes of the store with the calls that made them.
//
// An entry ends in one turn: the store reports its changes (`onTxn`), the state machine its response (`onResult`), and
// a call that waits on this member is answered with that same response object, by which it claims the changes. A call
// whose response is still being read is found by the id of its proposal, and keeps the changes until it is answered.
// Deletions that no call claims get a line from their log entry: the lease expired, the call came through another
// member or timed out, or the entry is replayed after a crash.
//
// Rejected: carrying address and user agent in the log entry. etcd members share that log.

import type { Index } from '../../base/index.js'
import type { Caller } from '../../env/index.js'
import type { ApplyOutcome, MemberObserver, MemberParts } from '../../member/index.js'
import type { StoredChange } from '../../core/mvcc/index.js'
import { bodyOf, decodeLogged, type etcdserverpb, type raftpb } from '../../proto/index.js'
import { LargeChanges } from './large-changes.js'
import { ascii } from './line-writer.js'
import { field } from './line.js'
import { OK } from './outcome.js'
import { type Changes, type Recorder, isDeletion } from './recorder.js'

const NO_CHANGES: readonly StoredChange[] = []
/** Number of the member's own proposals that are remembered; far more than it has pending. */
const OWN_IDS_MAX = 4096
/** Size of the keys of several changes from which they are listed in slices. */
const KEY_BYTES_MAX = 256 * 1024

/** A call that may propose a request. */
export interface Proposing {
  id: bigint | undefined
  /** Changes of its entry, if that was applied before the call is answered. */
  changes: Changes | undefined
}

export type EffectsParts = Pick<MemberParts, 'store' | 'authStore' | 'membership' | 'started' | 'clock'>

export class Effects implements MemberObserver {
  /** Call that a service is handling. A revocation that is proposed at another time is an expiry. */
  call: Proposing | undefined
  readonly #parts: EffectsParts
  readonly #recorder: Recorder
  /** Last index of the log at the start. */
  readonly #recoveredIndex: number
  readonly #ownIds = new Set<bigint>()
  /** Calls that are not answered yet, by the id of their proposal. */
  readonly #calls = new Map<bigint, Proposing>()
  #entries: readonly raftpb.Entry[] = []
  /** Changes of the entry that is being applied. */
  #applying: Changes = NO_CHANGES
  /** Unclaimed changes of the last entry, with its index and response. */
  #changes: Changes = NO_CHANGES
  #index = 0
  #isSettling = false
  #response: unknown = undefined

  constructor(parts: EffectsParts, recorder: Recorder) {
    this.#parts = parts
    this.#recorder = recorder
    this.#recoveredIndex = parts.started.recovered.entries.at(-1)?.index ?? 0
  }

  get revision(): number {
    return this.#parts.store.revision
  }

  isUnauthenticated(caller: Caller | undefined): boolean {
    return this.#parts.authStore.enabled && caller?.kind !== 'user' && caller?.kind !== 'member'
  }

  /** Reports whether the caller has a name, as from a certificate, that no user has. */
  lacksAccount(caller: Caller | undefined): boolean {
    return caller?.kind === 'user' && this.#parts.authStore.user(caller.name) === undefined
  }

  onProposed(id: bigint): void {
    if (this.call !== undefined) this.#calls.set((this.call.id ??= id), this.call)
    else if (this.#ownIds.add(id).size > OWN_IDS_MAX) this.#ownIds.delete(this.#ownIds.values().next().value!)
  }

  onBatch(entries: readonly raftpb.Entry[]): void {
    this.#settle()
    this.#entries = entries
  }

  onTxn(revision: number, changes: readonly StoredChange[] | undefined): void {
    const isLarge = changes === undefined || (changes.length > 1 && keyBytesOf(changes) > KEY_BYTES_MAX)
    this.#applying = isLarge ? new LargeChanges(this.#parts.store, revision) : changes
  }

  onResult(index: Index, outcome: ApplyOutcome): void {
    this.#settle()
    this.#changes = this.#applying
    this.#applying = NO_CHANGES
    this.#index = index
    this.#response = outcome.response
    if (this.#isSettling) return
    this.#isSettling = true
    this.#parts.clock.afterCallback(this.#onTurnEnd)
  }

  /** Returns the changes of the entry that `call` proposed or that made `response`; none for any other. */
  claim(response: unknown, call: Partial<Proposing>): Changes {
    if (call.id !== undefined) this.#calls.delete(call.id)
    if (call.changes !== undefined) return call.changes
    if (response === undefined || response !== this.#response) return NO_CHANGES
    const changes = this.#changes
    this.#changes = NO_CHANGES
    return changes
  }

  readonly #onTurnEnd = (): void => {
    this.#isSettling = false
    this.#settle()
  }

  #settle(): void {
    const changes = this.#changes
    const response = this.#response
    this.#changes = NO_CHANGES
    this.#response = undefined
    if (changes === NO_CHANGES) return
    const mayDelete = changes instanceof LargeChanges || changes.some(isDeletion)
    if (!mayDelete && this.#calls.size === 0) return
    const request = decodeLogged(this.#entries[this.#index - this.#entries[0]!.index]!.data)
    const call = this.#calls.get(request.header?.id ?? request.id)
    if (call !== undefined) call.changes = changes
    else if (mayDelete) {
      const head = ascii(this.#headOf(request))
      this.#recorder.record(
        { kind: 'write', head, request: bodyOf(request), isFromLog: true },
        OK,
        response,
        0,
        changes,
      )
    }
  }

  #headOf(request: etcdserverpb.InternalRaftRequest): string {
    const { id, username } = request.header ?? { id: request.id, username: '' }
    let user = username || undefined
    let call = request.leaseRevoke ? 'LeaseRevoke' : request.txn ? 'Txn' : 'DeleteRange'
    if (call === 'LeaseRevoke' && (user === undefined || user === 'root')) {
      // A leader logs an expiry as a revocation by root, so only that leader can tell them apart.
      call = this.#ownIds.has(id) ? 'LeaseExpiry' : 'LeaseEnd'
      user = undefined
    }
    // A request id begins with the low 16 bits of its member's id.
    const origins = this.#parts.membership.members().filter((member) => BigInt.asUintN(16, member.id) === id >> 48n)
    return (
      `,"call":"${call}","kind":"write","via":"log"${field('user', user)}` +
      field('origin', origins.length === 1 ? origins[0]!.name : undefined) +
      field('replayed', this.#index <= this.#recoveredIndex || undefined)
    )
  }
}

const keyBytesOf = (changes: readonly StoredChange[]): number => changes.reduce((sum, { key }) => sum + key.length, 0)
