// The interface of faults: each disturbs a cluster under load, and heals everything at its end.
import type { SeededRandom } from '#support/base.ts'
import type { Violation } from '../check/violation.ts'
import type { ChaosCluster } from '../cluster/cluster.ts'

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
  readonly needsWitness?: boolean
  readonly flags?: readonly string[]
  /** Maximum duration of a write once there is a quorum; default: not checked. */
  readonly writeMaxMs?: number
  /** Whether the fault may slow down writes beyond the limit. Gaps are then reported, not checked. */
  readonly slowsWrites?: boolean
  run(context: FaultContext): Promise<Marks>
}

/** Reports whether a fault can run on such a cluster. */
export const fits = ({ membersMin = 1, needsWitness = false }: Fault, members: number, hasWitness: boolean): boolean =>
  members >= membersMin && (hasWitness || !needsWitness)

/** Returns a uniform time in [low, high] milliseconds. */
export const between = (random: SeededRandom, lowMs: number, highMs: number): number =>
  lowMs + random.below(highMs - lowMs + 1)
