// Checks that all members agree after the faults.
import { describeChanges, sameChanges, type Change } from './truth.ts'
import { violation, type Violation } from './violation.ts'

export interface MemberHash {
  readonly member: string
  readonly revision: number
  readonly hash: number
  readonly compactRevision: number
}

/** Hashes of all members at one revision. */
export const checkHashes = (hashes: readonly MemberHash[]): Violation[] => {
  const [first, ...others] = hashes
  if (first === undefined) return []
  const differs = others.some(
    ({ revision, hash, compactRevision }) =>
      revision !== first.revision || hash !== first.hash || compactRevision !== first.compactRevision,
  )
  if (!differs) return []
  const list = hashes.map(
    ({ member, revision, hash, compactRevision }) =>
      `${member}: ${hash} at ${revision}, compacted at ${compactRevision}`,
  )
  return [violation('hash', list.join('; '))]
}

/** Compares the complete history of each member. Reports the first difference of each. */
export const checkSameHistory = (histories: ReadonlyMap<string, readonly Change[]>): Violation[] => {
  const [first, ...others] = [...histories]
  if (first === undefined) return []
  const [name, expected] = first
  return others.flatMap(([member, changes]) => {
    const length = Math.max(changes.length, expected.length)
    for (let i = 0; i < length; i++) {
      const [mine, theirs] = [changes.slice(i, i + 1), expected.slice(i, i + 1)]
      if (sameChanges(mine, theirs)) continue
      const at = (mine[0] ?? theirs[0])!.kv.modRevision
      const text = `revision ${at}: ${member} tells ${describeChanges(mine)}, ${name} tells ${describeChanges(theirs)}`
      return [violation('members differ', text)]
    }
    return []
  })
}
