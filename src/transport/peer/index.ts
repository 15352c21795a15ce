export { peerFrameBytes, PEER_LIMITS } from './limits.js'
export { createPeerNetwork } from './network.js'
export type { KnownEntries, LinkReport, LinkSurvey, Occupant, PeerNetworkOptions, RaftNetwork } from './options.js'
export { type QueryGuard, askPeer, guardedQueries, isRemovalReport } from './queries.js'
