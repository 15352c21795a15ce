export { BadListenUrl, type ListenAddress, type ListenSpec, addressText, listenSpecOf, listenSpecs } from './address.js'
export { ServicePort, type ServicePortOptions } from './service-port.js'
export { GRPC_LIMITS, createGrpcServer } from './grpc/index.js'
export { HTTP2_LIMITS } from './http2/index.js'
export type { GrpcServer, GrpcServerOptions, RequestListener } from './grpc-server.js'
export { type TextResponse, getFromMember, getFromMemberAfterLookup } from './http-client.js'
export { HttpServer } from './http1.js'
export { ListenFailed, Listener, type ListenerOptions, type ProtocolServers } from './listener.js'
export { addressOf } from './remote.js'
export { createPeerNetwork } from './rafthttp/index.js'
export {
  type KnownEntries,
  type Keepalive,
  type ProxyTunnel,
  memberLinks,
  type LinkReport,
  type LinkSurvey,
  type Occupant,
  PEER_LIMITS,
  type PeerNetworkOptions,
  type QueryGuard,
  type RaftNetwork,
  queryPeer,
  isRemovalReport,
  guardedQueries,
  peerFrameBytes,
} from './peer/index.js'
export { opensslCiphers, suitesFit } from './tls/cipher-suites.js'
export { type NameLookup, systemNames } from './tls/client-names.js'
export { type PeerDialTls, peerRequestOptions, secured } from './tls/peer-tls.js'
export { type PairFiles, selfSignedPair } from './tls/self-signed.js'
export { type OnReplaced, type TlsMaterial, trustedCas, readPair, revokedSerials, tlsFiles } from './tls/tls-files.js'
export { type AllowedNames, type TlsSettings, commonNameOf } from './tls/tls-settings.js'
