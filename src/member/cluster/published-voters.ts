// Finds the voters that have already served. If one returns with an empty log, it has forgotten its votes and
// acknowledgements, and must not keep its ID (docs/internals/membership.md).

import type { MemberId } from '../../base/index.ts'
import type { Membership } from '../../core/apply/index.ts'
import type { RawNode } from '../../core/raft/index.ts'
import type { LogEntry } from '../../env/index.ts'
import { MalformedMessage, type MemberRecord, raftpb } from '../../proto/index.ts'
import { membersAt } from '../state/force-new-cluster.ts'

type Node = Pick<RawNode, 'applied'> & Partial<Pick<RawNode, 'witnessStatus'>>

/** Larger entries are skipped in the search for published member attributes (name and client URLs). */
const ATTRIBUTES_BYTES_MAX = 4096

/**
 * Reports whether `id` has published its attributes, and is one of three or more voters. One of two voters may safely
 * return empty: the other has every committed entry, and is the only one that can be elected. With a witness that is not
 * so, since the lost one may have committed entries alone.
 */
export function isPublishedVoter(members: readonly MemberRecord[], id: MemberId, hasWitness = false): boolean {
  const voters = members.filter(({ isLearner }) => !isLearner)
  return voters.length >= (hasWitness ? 2 : 3) && voters.some((voter) => voter.id === id && voter.clientUrls.length > 0)
}

/**
 * Finds the voters that have published their attributes. After a crash, the store and the commit index trail the log,
 * so it also looks at the unapplied entries that the log had at the start.
 */
export class PublishedVoters {
  readonly #membership: Membership
  readonly #node: Node
  readonly #loggedIndex: number
  /** Members as of `#loggedIndex`; empty if the unapplied entries can add nothing to the membership in the store. */
  readonly #logged: readonly MemberRecord[] = []

  /** `recovered` are the entries that the log had at start-up. They are not retained. */
  constructor(membership: Membership, node: Node, recovered: readonly LogEntry[]) {
    this.#membership = membership
    this.#node = node
    this.#loggedIndex = recovered.at(-1)?.index ?? 0
    const tail = recovered.filter(({ index, data }) => index > node.applied && data.length <= ATTRIBUTES_BYTES_MAX)
    const mayHaveNews =
      membership.members().some(({ clientUrls }) => clientUrls.length === 0) ||
      tail.some(({ type }) => type === raftpb.EntryType.EntryConfChange)
    try {
      if (mayHaveNews) this.#logged = membersAt(membership, tail)
    } catch (error) {
      // A malformed entry is ignored here. If it is committed, applying it reports the error.
      if (!(error instanceof MalformedMessage)) throw error
    }
  }

  has(id: MemberId): boolean {
    const witness = this.#node.witnessStatus
    // The partner may have published its attributes while it was alone, so that this member does not know them.
    if (witness?.hasTicket === true && witness.partner === id) return true
    if (isPublishedVoter(this.#membership.members(), id, witness !== undefined)) return true
    return this.#node.applied < this.#loggedIndex && isPublishedVoter(this.#logged, id, witness !== undefined)
  }

  /** Tells whether a member has published its attributes, whatever its role and the size of the cluster. */
  hasPublished(id: MemberId): boolean {
    const logged = this.#node.applied < this.#loggedIndex ? this.#logged.find((member) => member.id === id) : undefined
    return [this.#membership.get(id), logged].some((member) => member !== undefined && member.clientUrls.length > 0)
  }
}
