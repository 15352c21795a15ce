export { AcceptedTunnels } from './http-tunnel.js'
export { PEER_LIMITS } from './limits.js'

export type {
  HistoryJudge,
  HistoryVerdict,
  PeerOrigin,
  LinkReport,
  LinkInspector,
  PeerUrlOccupant,
  PeerNetworkOptions,
  RaftNetwork,
} from './options.js'
export { queryPeer, guardedQueries, isRemovalReport } from './queries.js'
export type { ProxyTunnel } from './dial.js'
export { type Keepalive, memberLinks } from './member-link.js'
