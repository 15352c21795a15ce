// Connects the changes of the store with the calls that made them.
//
// An entry is applied in one go: the store reports its changes (`onTxn`), the state machine its response (`onResult`),
// and a call that waits on this member is answered with that same response object, by which it claims the changes.
// Deletions that no call claims get a line from their log entry: the lease expired, the call came through another
// member or timed out, or the entry is replayed after a crash.
//
// Rejected: carrying address and user agent in the log entry. Members of etcd share that log.

import type { Index } from '../base/index.js'
import type { ApplyObserver, ApplyOutcome, MemberParts } from '../member/index.js'
import type { Change } from '../mvcc/index.js'
import { bodyOf, decodeLogged, type etcdserverpb, type raftpb } from '../proto/index.js'
import { ascii } from './line-writer.js'
import { field } from './line.js'
import { OK } from './outcome.js'
import { type Recorder, isDeletion } from './recorder.js'

const NO_CHANGES: readonly Change[] = []
/** Number of the member's own proposals that are remembered; far more than it has pending. */
const OWN_IDS_MAX = 4096

export class Effects implements ApplyObserver {
  /** True while a service handles a call. A revocation that is proposed at another time is an expiry. */
  isInCall = false
  readonly #parts: MemberParts
  readonly #recorder: Recorder
  /** Last index of the log at the start. */
  readonly #recoveredIndex: number
  readonly #ownIds = new Set<bigint>()
  #entries: readonly raftpb.Entry[] = []
  /** Changes of the entry that is being applied. */
  #applying = NO_CHANGES
  /** Unclaimed changes of the last entry, with its index and response. */
  #changes = NO_CHANGES
  #index = 0
  #response: unknown = undefined

  constructor(parts: MemberParts, recorder: Recorder) {
    this.#parts = parts
    this.#recorder = recorder
    this.#recoveredIndex = parts.started.recovered.entries.at(-1)?.index ?? 0
  }

  get revision(): number {
    return this.#parts.store.revision
  }

  onProposed(id: bigint): void {
    this.#parts.onProposed?.(id)
    if (this.isInCall) return
    if (this.#ownIds.add(id).size > OWN_IDS_MAX) this.#ownIds.delete(this.#ownIds.values().next().value!)
  }

  onBatch(entries: readonly raftpb.Entry[]): void {
    this.#settle()
    this.#entries = entries
    this.#parts.clock.afterCallback(this.#settle)
    this.#parts.applyObserver?.onBatch(entries)
  }

  onTxn(revision: number, changes: readonly Change[] | undefined): void {
    this.#applying = changes ?? this.#parts.store.history(revision, revision).all()
  }

  onResult(index: Index, outcome: ApplyOutcome): void {
    this.#parts.applyObserver?.onResult(index, outcome)
    this.#settle()
    this.#changes = this.#applying
    this.#applying = NO_CHANGES
    this.#index = index
    this.#response = outcome.response
  }

  /** Returns the changes of the entry that made `response`; none for any other response. */
  claim(response: unknown): readonly Change[] {
    if (response === undefined || response !== this.#response) return NO_CHANGES
    const changes = this.#changes
    this.#changes = NO_CHANGES
    return changes
  }

  readonly #settle = (): void => {
    const changes = this.#changes
    const response = this.#response
    this.#changes = NO_CHANGES
    this.#response = undefined
    if (!changes.some(isDeletion)) return
    const request = decodeLogged(this.#entries[this.#index - this.#entries[0]!.index]!.data)
    const asked = { kind: 'write', head: ascii(this.#headOf(request)), request: bodyOf(request) } as const
    this.#recorder.record(asked, OK, response, changes[0]!.main, changes)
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
