// The revocations in a leader's log that it has not applied. While its disk stalls, the others acknowledge them, and may
// grant the same ID again. The leader must then neither renew the old lease nor let it expire.

import type { Index, LeaseId } from '../../base/index.js'
import type { RawNode } from '../../core/raft/index.js'
import type { LogEntry } from '../../env/index.js'
import { MalformedMessage, decodeLogged } from '../../proto/index.js'

/** First byte of a request whose body is `lease_revoke`. Other entries are not decoded. */
const REVOKE_TAG = 0x4a

type Node = Pick<RawNode, 'role' | 'applied'>

/** Bound: the entries of a leader that are not applied. */
export class Revocations {
  readonly #node: Node
  /** Index of each lease's last revocation, ascending. */
  readonly #indexes = new Map<LeaseId, Index>()

  constructor(node: Node) {
    this.#node = node
  }

  has(id: LeaseId): boolean {
    return (this.#indexes.get(id) ?? 0) > this.#node.applied
  }

  /**
   * Called for each write to the log. A write as a follower forgets all revocations; a deposed leader always writes
   * before it can lead again.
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
      const id = decodeLogged(data).leaseRevoke?.id
      if (id === undefined) return
      this.#indexes.delete(id)
      this.#indexes.set(id, index)
    } catch (error) {
      if (!(error instanceof MalformedMessage)) throw error
    }
  }
}
