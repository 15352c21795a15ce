// Tracks the lease revocations that a leader has logged but not applied. While its disk stalls, the followers commit
// them, and may then grant the same ID again. The leader must not renew the old lease, which is gone, nor revoke it as
// expired, which would hit the new one.

import type { Index, LeaseId } from '../../base/index.ts'
import type { RawNode } from '../../core/raft/index.ts'
import type { LogEntry } from '../../env/index.ts'
import { MalformedMessage, decodeLogEntryRequest } from '../../proto/index.ts'

/** First byte of a request whose body is `lease_revoke`. Other entries are not decoded. */
const REVOKE_TAG = 0x4a

type Node = Pick<RawNode, 'role' | 'applied'>

/** The leases with an unapplied revocation. The leader's limit of unapplied entries bounds their number. */
export class UnappliedRevocations {
  readonly #node: Node
  /** Log index of each lease's latest revocation. The map is in ascending order of these indexes. */
  readonly #indexes = new Map<LeaseId, Index>()

  constructor(node: Node) {
    this.#node = node
  }

  has(id: LeaseId): boolean {
    return (this.#indexes.get(id) ?? 0) > this.#node.applied
  }

  /**
   * Called for each write to the log. A write in another role than leader clears the map. A deposed leader always makes
   * such a write before it leads again, so nothing stale reaches its next term.
   */
  onAppend(entries: readonly LogEntry[]): void {
    const isLeader = this.#node.role === 'leader'
    if (this.#indexes.size > 0) this.#forget(isLeader ? this.#node.applied : Infinity)
    if (isLeader) for (const entry of entries) if (entry.data[0] === REVOKE_TAG) this.#add(entry)
  }

  #forget(through: number): void {
    for (const [id, index] of this.#indexes) {
      if (index > through) return
      this.#indexes.delete(id)
    }
  }

  #add({ data, index }: LogEntry): void {
    try {
      const id = decodeLogEntryRequest(data).leaseRevoke?.id
      if (id === undefined) return
      this.#indexes.delete(id)
      this.#indexes.set(id, index)
    } catch (error) {
      if (!(error instanceof MalformedMessage)) throw error
    }
  }
}
