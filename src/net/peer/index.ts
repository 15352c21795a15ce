export { AcceptedTunnels } from './http-tunnel.ts'
export { PEER_LIMITS } from './limits.ts'

export type {
  HistoryJudge,
  HistoryVerdict,
  PeerOrigin,
  LinkReport,
  LinkInspector,
  PeerUrlOccupant,
  PeerNetworkOptions,
  RaftNetwork,
} from './options.ts'
export { queryPeer, guardedQueries, isRemovalReport } from './queries.ts'
export type { ProxyTunnel } from '../grpc/dial.ts'
export { type Keepalive, memberLinks } from './member-link.ts'
