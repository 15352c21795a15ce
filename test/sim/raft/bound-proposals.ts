// Proposals that are bound to a term (`RawNode.proposalTerm`): in the log before the first entry of a later term, or
// never. Members make a lost one again, so one that came back would happen twice.

import type { Term } from '#src/base/index.ts'
import type { Entry } from '#src/core/raft/pb.ts'
import { Violation } from './oracle.ts'

export class BoundProposals {
  /** Not applied anywhere yet. */
  readonly #waiting = new Map<string, Term>()
  readonly #lost = new Set<string>()

  get lost(): number {
    return this.#lost.size
  }

  add(text: string, boundTo: Term): void {
    this.#waiting.set(text, boundTo)
  }

  /**
   * Takes entries in log order; members may repeat what others have applied.
   * @throws Violation
   */
  onApplied({ data, term, index, type }: Entry): void {
    if (type !== 0) return
    const text = Buffer.from(data).toString('latin1')
    if (this.#lost.has(text))
      throw new Violation(`bound proposals: ${text} is in the log at ${index}, after it was lost`)
    this.#waiting.delete(text)
    if (data.length > 0) return
    for (const [proposal, boundTo] of this.#waiting) {
      if (boundTo >= term) continue
      this.#waiting.delete(proposal)
      this.#lost.add(proposal)
    }
  }
}
