export { type ListenSpec, listenSpecOf, listenSpecs } from './address.js'
export { IdleConnections } from './idle-connections.js'
export { ServicePort } from './service-port.js'
export type { Sockets } from './sockets.js'
export { ThrottledSocketReader } from './throttled-socket-reader.js'
export { createGrpcServer } from './grpc/index.js'

export type { GrpcServer, GrpcServerOptions, RequestListener } from './grpc-server.js'
export { getFromMember, getFromMemberAfterLookup, plainAgent, secureAgent } from './http-client.js'
export { guardRequests } from './guards.js'
export { HttpServer } from './http1.js'

export { socketLookup } from './name-lookup.js'
export { remoteAddressText } from './remote.js'
export { createPeerNetwork } from './rafthttp/index.js'
export {
  AcceptedTunnels,
  type Keepalive,
  type ProxyTunnel,
  memberLinks,
  type LinkReport,
  type LinkInspector,
  type HistoryJudge,
  type HistoryVerdict,
  type PeerOrigin,
  type PeerUrlOccupant,
  type PeerNetworkOptions,
  type RaftNetwork,
  queryPeer,
  isRemovalReport,
  guardedQueries,
  PEER_LIMITS,
} from './peer/index.js'
export { opensslCiphers, cipherSuitesMatchKey } from './tls/cipher-suites.js'
export { systemNameLookup } from './tls/client-names.js'
export { type CertificateProfile, canIssue, issueCertificate } from './tls/issue.js'
export { type PeerDialTls, peerRequestOptions, startPeerTls, withOpenConnections } from './tls/peer-tls.js'
export { selfSignedPair } from './tls/self-signed.js'
export { type TlsMaterial, logTlsReload, trustedCas, tlsFiles } from './tls/tls-files.js'
export { RevocationFile } from './tls/revocation-file.js'
export { warnOfWeakKeys } from './tls/weak-keys.js'
export { type TlsSettings, commonNameOf } from './tls/tls-settings.js'
