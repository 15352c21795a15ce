// The routes of each port, with the method, fields and body that an ordinary client would send.
import * as proto from '#src/proto/index.ts'
import { gatewayRoutes } from '#src/proto/json/index.ts'
import type { SeededRandom } from '#support/base.ts'
import { type Codec, grpcBody, jsonBody, messageFor } from './bodies.ts'

export type Field = readonly [name: string, value: string]

export interface Route {
  readonly method: string
  readonly path: string
  readonly fields?: readonly Field[]
  readonly body?: (random: SeededRandom) => Buffer
  /** A correct server may never end its response, as for a watch or a lock that is held. */
  readonly mayWait?: boolean
  /** The call takes any number of requests, so over a websocket only the client ends it. */
  readonly isBidi?: boolean
}

/** Routes by the way in which their clients come. */
export interface Routes {
  readonly pages: readonly Route[]
  readonly json: readonly Route[]
  readonly grpc: readonly Route[]
}

export interface Identity {
  readonly clusterId: bigint
  readonly memberId: bigint
  /** URL of a listener of the test. A member dials the URLs that a peer names, so no request names another. */
  readonly strangerUrl: string
}

interface Service {
  readonly name: string
  readonly methods: Readonly<Record<string, { readonly name: string; readonly kind: string; readonly request: Codec }>>
}

const { etcdserverpb: pb, quoratepeer: peer } = proto
const CLIENT_SERVICES: readonly Service[] = [
  ...[pb.KVService, pb.WatchService, pb.LeaseService, pb.ClusterService, pb.MaintenanceService, pb.AuthService],
  ...[proto.v3lockpb.LockService, proto.v3electionpb.ElectionService],
  ...[proto.healthpb.HealthService, proto.quoratepb.InspectService],
]
/** Calls whose purpose is to change who serves or who is served. */
const DISRUPTIVE = /^(Member(Add|Remove|Update)|Alarm|Downgrade|AuthEnable|ReplaceMember|JoinMember|Rebuild)$/
const WAITING = /^(Watch|Observe|Lock|Campaign)$/
const STRANGER_ID = 0xabcn

const methodsOf = (services: readonly Service[]) =>
  services.flatMap(({ name: service, methods }) =>
    Object.values(methods)
      .filter(({ name }) => !DISRUPTIVE.test(name))
      .map((method) => ({ ...method, service })),
  )

/** `first` is a message that a stream usually begins with. */
const grpcRoutes = (services: readonly Service[], first?: Uint8Array): Route[] =>
  methodsOf(services).map(({ service, name, kind, request }) => ({
    method: 'POST',
    path: `/${service}/${name}`,
    fields: [
      ['content-type', 'application/grpc'],
      ['te', 'trailers'],
    ],
    body: (random) => grpcBody(random, request, kind === 'bidi_stream', first),
    mayWait: WAITING.test(name),
  }))

const jsonRoutes = methodsOf(CLIENT_SERVICES).flatMap(({ service, name, kind, request }) =>
  gatewayRoutes
    .filter((route) => route.service === service && route.method === name)
    .map((route): Route => ({
      method: 'POST',
      path: route.path,
      fields: [['content-type', 'application/json']],
      body: (random) => jsonBody(random, request, route.request, kind === 'bidi_stream'),
      mayWait: WAITING.test(name),
      isBidi: kind === 'bidi_stream',
    })),
)
/** The calls that most clients make are drawn as often as all others together. */
const favouringCommon = (routes: readonly Route[]): Route[] => {
  const common = routes.filter(({ path }) => /(range|put|txn|watch|keepalive|snapshot)$/i.test(path))
  return [...routes, ...Array.from({ length: Math.floor(routes.length / common.length) }, () => common).flat()]
}

const gets = (...paths: string[]): Route[] => paths.map((path) => ({ method: 'GET', path }))
const waiting = (routes: readonly Route[]): Route[] => routes.map((route) => ({ ...route, mayWait: true }))

const MONITORING = gets(
  ...['/health', '/health?exclude=NOSPACE&serializable=true', '/livez', '/readyz?verbose'],
  ...['/livez/serializable_read', '/readyz/linearizable_read', '/metrics', '/quorate/journal'],
)

export const CLIENT_ROUTES: Routes = {
  pages: [
    ...MONITORING,
    ...gets('/', '/version', '/debug/vars', '/debug/pprof/', '/v3', '/v3beta/kv/range', '/v2/keys'),
    ...gets('/ui', '/ui/', '/ui/history.json', '/ui/manual/limits'),
    ...waiting(gets('/debug/pprof/profile?seconds=1', '/debug/pprof/heap?seconds=1')),
  ],
  json: favouringCommon(jsonRoutes),
  grpc: favouringCommon(grpcRoutes(CLIENT_SERVICES)),
}
export const METRICS_ROUTES: Routes = { ...CLIENT_ROUTES, pages: MONITORING, json: [] }
export const PROXY_ROUTES: Routes = {
  ...METRICS_ROUTES,
  pages: gets('/', '/health', '/proxy/health', '/metrics', '/proxy/metrics'),
}
export const ARCHIVER_ROUTES: Routes = { ...METRICS_ROUTES, pages: gets('/metrics', '/readyz') }

/** The requests come from a member of the right cluster that is not in its list. */
export function peerRoutes({ clusterId, memberId, strangerUrl }: Identity): Routes {
  const versions = { serverVersion: '3.7.0', minClusterVersion: '3.0.0' }
  const fields: Field[] = [
    ['x-etcd-cluster-id', clusterId.toString(16)],
    ['x-server-from', STRANGER_ID.toString(16)],
    ['x-raft-to', memberId.toString(16)],
    ['x-server-version', versions.serverVersion],
    ['x-min-cluster-version', versions.minClusterVersion],
    ['x-peerurls', strangerUrl],
  ]
  const post = (path: string, codec: Codec): Route => ({
    method: 'POST',
    path,
    fields,
    body: (random) => messageFor(random, codec),
  })
  const ids = { clusterId, fromId: STRANGER_ID, toId: memberId }
  const hello = Object.assign(new peer.Hello(), { protocolVersion: 1, lane: 1, ...ids, ...versions })
  const streams = ['message', 'msgapp'].map((kind) => `/raft/stream/${kind}/${STRANGER_ID.toString(16)}`)
  return {
    pages: [
      ...gets('/version', '/members', '/downgrade/enabled', '/raft/probing', '/quorate/place', '/quorate/cluster'),
      { method: 'GET', path: '/members/hashkv', fields, body: () => Buffer.from('{"revision":1}') },
      { method: 'POST', path: '/members/promote/1' },
      post('/leases', pb.LeaseKeepAliveRequestCodec),
      post('/leases/internal', proto.leasepb.LeaseInternalRequestCodec),
      post('/raft', proto.raftpb.MessageCodec),
      post('/raft/snapshot', proto.raftpb.MessageCodec),
      { ...post('/raft/tunnel', peer.LaneFrameCodec), fields: [['x-quorate-tunnel', 'unknown']] },
      { method: 'GET', path: '/raft/tunnel', fields: [['x-quorate-tunnel', 'new']], mayWait: true },
      ...waiting(streams.map((path) => ({ method: 'GET', path, fields }))),
    ],
    json: [],
    grpc: [
      ...grpcRoutes([peer.RaftService], peer.LaneFrameCodec.encode(Object.assign(new peer.LaneFrame(), { hello }))),
      ...grpcRoutes([peer.QueryService]),
    ],
  }
}
