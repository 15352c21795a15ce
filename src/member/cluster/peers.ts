// Connects a member to its peers, and shortens its first election timeout after a restart.

import type { Membership } from '../../core/apply/index.ts'
import { type MemberId, NO_MEMBER } from '../../base/index.ts'
import type { Clock, PeerEndpoint, PeerNetwork, Timer } from '../../env/index.ts'
import type { OpenedMemberLog } from '../state/bootstrap.ts'

const ADVANCE_CHECK_MS = 50
const ADVANCE_LIMIT_MS = 5000
const ADVANCE_LEFT_TICKS = 2

interface Reach {
  readonly membership: Pick<Membership, 'members' | 'isRemoved' | 'removedIds'>
  readonly network: Pick<PeerNetwork<never>, 'setPeers' | 'activeSinceMs'>
  readonly openedLog: Pick<OpenedMemberLog, 'memberId' | 'remotes'>
}

/**
 * Connects to all other members. A joining member also connects to the remotes given at its start, which its log may
 * not contain yet.
 */
export function updatePeerConnections({ membership, network, openedLog }: Reach): void {
  const peers = new Map<MemberId, PeerEndpoint>()
  for (const peer of openedLog.remotes) if (!membership.isRemoved(peer.id)) peers.set(peer.id, peer)
  for (const { id, peerUrls } of membership.members()) peers.set(id, { id, urls: peerUrls })
  peers.delete(openedLog.memberId)
  network.setPeers([...peers.values()], membership.removedIds())
}

/**
 * Advances the election timer of a restarted member once it is connected, so that a cluster without a leader elects one
 * sooner. Two ticks remain for a heartbeat of a living leader (etcd server/etcdserver/server.go).
 */
export function advanceTicks(
  { clock, membership, network }: Pick<Reach, 'membership' | 'network'> & { readonly clock: Clock },
  electionTicks: number,
  leader: () => MemberId,
  tick: () => void,
): Timer {
  const startedMs = clock.monotonicMs()
  const timer = clock.every(ADVANCE_CHECK_MS, () => {
    const isConnected = membership.members().some(({ id }) => network.activeSinceMs(id) !== undefined)
    const isOver = leader() !== NO_MEMBER || clock.monotonicMs() - startedMs >= ADVANCE_LIMIT_MS
    if (!isConnected && !isOver) return
    timer.cancel()
    if (isOver) return
    for (let i = 0; i < electionTicks - ADVANCE_LEFT_TICKS; i++) tick()
  })
  return timer
}
