// Connects the changes of the store with the calls that made them.
//
// These things happen in one event-loop turn when an entry has been applied:
//
// 1. The store reports the entry's changes (`onTxn`).
// 2. The state machine reports its response (`onResult`).
// 3. A call that waits on this member gets that same response object, and uses it to `claim` the changes.
//
// A call whose response is still being read is answered later. It is found by its proposal's id, and keeps the changes
// until then. Deletions that no call claims are logged from their Raft entry: the lease expired, the call came through
// another member or timed out, or the entry is replayed after a crash.
//
// Rejected: carrying the client's address and user agent in the Raft entry, because etcd members share that log.

import type { Index } from '../../base/index.ts'
import type { Caller } from '../../env/index.ts'
import type { ApplyOutcome, MemberObserver, MemberParts } from '../../member/index.ts'
import type { StoredChange } from '../../core/mvcc/index.ts'
import { raftRequestBody, decodeLogEntryRequest, type etcdserverpb, type raftpb } from '../../proto/index.ts'
import { LargeChanges } from './large-changes.ts'
import { ascii } from './line-writer.ts'
import { jsonFieldText } from './line.ts'
import { OK } from './outcome.ts'
import { type Changes, type AuditRecorder, isDeletion } from './recorder.ts'

const NO_CHANGES: readonly StoredChange[] = []
/** Number of ids remembered for proposals without a call, such as lease expiries; far more than can be pending. */
const OWN_IDS_MAX = 4096
/** If a revision's keys total more than this, they are logged over several event-loop turns (`LargeChanges`). */
const KEY_BYTES_MAX = 256 * 1024

/** A call that may propose a request. */
export interface ProposingCall {
  id: bigint | undefined
  /** Changes that the call's entry made, if the entry was applied before the response was ready. */
  changes: Changes | undefined
}

export type ChangeAttributorParts = Pick<MemberParts, 'store' | 'authStore' | 'membership' | 'openedLog' | 'clock'>

export class ChangeAttributor implements MemberObserver {
  /** The call whose handler is running now. A lease revocation that is proposed outside any call is an expiry. */
  call: ProposingCall | undefined
  readonly #parts: ChangeAttributorParts
  readonly #recorder: AuditRecorder
  /** Last index of the Raft log when the member started. Entries up to it are logged as replayed. */
  readonly #recoveredIndex: number
  readonly #ownIds = new Set<bigint>()
  /** Calls that are not answered yet, by the id of their proposal. */
  readonly #calls = new Map<bigint, ProposingCall>()
  #entries: readonly raftpb.Entry[] = []
  /** Changes of the entry that is being applied. */
  #applying: Changes = NO_CHANGES
  /** Unclaimed changes of the last entry, with its index and response. */
  #changes: Changes = NO_CHANGES
  #index = 0
  #isSettling = false
  #response: unknown = undefined

  constructor(parts: ChangeAttributorParts, recorder: AuditRecorder) {
    this.#parts = parts
    this.#recorder = recorder
    this.#recoveredIndex = parts.openedLog.recovered.entries.at(-1)?.index ?? 0
  }

  get revision(): number {
    return this.#parts.store.revision
  }

  isUnauthenticated(caller: Caller | undefined): boolean {
    return this.#parts.authStore.enabled && caller?.kind !== 'user' && caller?.kind !== 'member'
  }

  /** Reports whether the caller's name, for example from a certificate, belongs to no existing user. */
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
  claim(response: unknown, call: Partial<ProposingCall>): Changes {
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
    const request = decodeLogEntryRequest(this.#entries[this.#index - this.#entries[0]!.index]!.data)
    const call = this.#calls.get(request.header?.id ?? request.id)
    if (call !== undefined) call.changes = changes
    else if (mayDelete) {
      const head = ascii(this.#headOf(request))
      this.#recorder.record(
        { kind: 'write', head, request: raftRequestBody(request), isFromLog: true },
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
      // In the Raft log an expiry looks like a revocation by root. Only the leader that proposed it knows which it is.
      call = this.#ownIds.has(id) ? 'LeaseExpiry' : 'LeaseEnd'
      user = undefined
    }
    // A request id begins with the low 16 bits of its member's id.
    const origins = this.#parts.membership.members().filter((member) => BigInt.asUintN(16, member.id) === id >> 48n)
    return (
      `,"call":"${call}","kind":"write","via":"log"${jsonFieldText('user', user)}` +
      jsonFieldText('origin', origins.length === 1 ? origins[0]!.name : undefined) +
      jsonFieldText('replayed', this.#index <= this.#recoveredIndex || undefined)
    )
  }
}

const keyBytesOf = (changes: readonly StoredChange[]): number => changes.reduce((sum, { key }) => sum + key.length, 0)
