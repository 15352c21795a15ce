// The interface of faults: each disturbs a cluster under load, and heals everything at its end.
import type { SeededRandom } from '#src/base/testing.js'
import type { Violation } from '../check/violation.js'
import type { ChaosCluster } from '../cluster/cluster.js'

export interface FaultContext {
  readonly cluster: ChaosCluster
  readonly random: SeededRandom
  /** Writes to the run's timeline. */
  readonly note: (text: string) => void
  /** Reports errors that only the fault itself can detect. */
  readonly report: (violation: Violation) => void
}

export interface Marks {
  /** Time from which writes had to continue: a quorum was up and connected. */
  readonly quorumFromMs: number
  readonly electionMs?: number
}

export interface Fault {
  readonly name: string
  readonly summary: string
  /** Minimum number of members. */
  readonly membersMin?: number
  readonly flags?: readonly string[]
  /** No write may take longer once there is a quorum; by default nobody judges that. */
  readonly writeMaxMs?: number
  /** The fault may slow down writes beyond the limit, so gaps are reported and not judged. */
  readonly slowsWrites?: boolean
  run(context: FaultContext): Promise<Marks>
}

/** Returns a uniform time in [low, high] milliseconds. */
export const between = (random: SeededRandom, lowMs: number, highMs: number): number =>
  lowMs + random.below(highMs - lowMs + 1)
