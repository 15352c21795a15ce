// Stops one of two voters so that the other serves on without a pause.

import { type Clock, sleep } from '../../env/index.ts'
import type { LinkActivity } from '../consensus/connectivity.ts'
import type { RaftDriver } from '../consensus/raft-driver.ts'

const CHECK_MS = 20
/** Time for which a leader waits for its partner to catch up, and for the release. Without that, the partner cannot serve. */
const CATCH_UP_MS = 5000
/** Time for which a member waits for its partner's claim. It covers a release and a claim, with new connections. */
const CLAIM_MS = 3000

export interface WitnessStopParts {
  readonly driver: Pick<RaftDriver, 'node'>
  readonly links: LinkActivity
  readonly clock: Clock
}

/** Runs `handOver`, which transfers the leadership, between the two waits of a member with a witness. */
export async function stopBesidePartner(
  { driver: { node }, links, clock }: WitnessStopParts,
  handOver: () => Promise<void>,
): Promise<void> {
  const waitWhile = async (isOpen: () => boolean, limitMs: number): Promise<void> => {
    const endMs = clock.monotonicMs() + limitMs
    const isLinked = (): boolean => links.activeSinceMs(node.witnessStatus!.partner) !== undefined
    while (isLinked() && isOpen() && clock.monotonicMs() < endMs) await sleep(clock, CHECK_MS)
  }
  node.announceStop()
  // A successor could release the record too, but it would first have to create a new one if it has no ticket.
  const isReleasing = (): boolean =>
    node.role === 'leader' && ['alone', 'not released', 'partner lacks ticket'].includes(node.witnessStatus!.state)
  await waitWhile(isReleasing, CATCH_UP_MS)
  await handOver()
  const isUsed = (): boolean =>
    node.witnessStatus!.mayServe &&
    !['partner lacks witness', 'other record', 'other cluster', 'lost entries'].includes(node.witnessStatus!.state)
  await waitWhile(() => node.role !== 'leader' && !node.isLeaderAlone && isUsed(), CLAIM_MS)
}
