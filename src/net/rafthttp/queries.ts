// Queries to etcd members: each method of our query service becomes the request that etcd's peer port knows for it
// (etcd server/lease/leasehttp/http.go, server/etcdserver/cluster_util.go, corrupt.go).

import type { RequestOptions } from 'node:https'
import { type ClusterId, hexId, isObject } from '../../base/index.ts'
import { type Clock, Code, PeerUnavailable, type QueryMethod, type Status } from '../../env/index.ts'
import {
  type MemberRecord,
  decodeMemberListJson,
  errors,
  etcdserverpb,
  leasepb,
  messageOf,
  quoratepeer,
} from '../../proto/index.ts'
import { type HttpResponse, requestMember } from '../http-client.ts'

const { QueryCode, QueryService, QueryStatus } = quoratepeer
const { methods } = QueryService

export interface EtcdQuerier {
  readonly clusterId: ClusterId
  readonly clock: Clock
  /** Returns the agent, the local address and, for https, the options of TLS for a request to `url`. */
  readonly optionsFor: (url: string) => RequestOptions
}

/** Limit of responses, which may hold all keys of a lease. */
const RESPONSE_BYTES_MAX = 100 * 1024 * 1024

/**
 * Queries the etcd member at `urls`, which are tried in order. etcd's errors are translated to the statuses that a
 * quorate member would return; retryable ones become `NOT_LEADER`.
 * @throws PeerUnavailable when no URL responds in time, and for methods that etcd does not know.
 */
export async function queryEtcd<Req, Res>(
  querier: EtcdQuerier,
  urls: readonly string[],
  method: QueryMethod<Req, Res>,
  request: Req,
  timeoutMs: number,
): Promise<Res> {
  const translation = TRANSLATIONS.get(method.name)
  if (translation === undefined)
    throw new PeerUnavailable(`etcd members have no ${method.name}`, { cause: { code: Code.unimplemented } })
  const { read, ...query } = translation(method.request.encode(request))
  const headers = { ...query.headers, 'X-Etcd-Cluster-ID': hexId(querier.clusterId) }
  const { clock } = querier
  const deadlineMs = clock.monotonicMs() + timeoutMs
  let cause: unknown
  for (const [i, url] of urls.entries()) {
    // Divide the remaining time among the URLs, so that one that never responds does not use all of it.
    const shareMs = Math.max(1, Math.ceil((deadlineMs - clock.monotonicMs()) / (urls.length - i)))
    try {
      const options = {
        ...querier.optionsFor(url),
        ...query,
        headers,
        bytesMax: RESPONSE_BYTES_MAX,
        retriesStale: true,
        clock,
      }
      const bytes = read(await requestMember(url, shareMs, options))
      return method.response.decode(bytes, 0, bytes.length)
    } catch (error) {
      cause = error
    }
  }
  throw new PeerUnavailable(cause instanceof Error ? cause.message : 'no address', { cause })
}

interface HttpQuery<Res> {
  readonly method: 'GET' | 'POST'
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string | Uint8Array
  /**
   * Converts etcd's response.
   * @throws Error if the response is unexpected. The next URL is then tried.
   */
  read(reply: HttpResponse): Res
}

/** Translates an encoded request of the query service, and encodes its response. */
type Translation = (request: Uint8Array) => HttpQuery<Uint8Array>

interface FullMethod<Req, Res> {
  readonly name: string
  readonly request: { decode(bytes: Uint8Array): Req }
  readonly response: { encode(message: Res): Uint8Array }
}

function translation<Req, Res>(
  { name, request, response }: FullMethod<Req, Res>,
  ask: (request: Req) => HttpQuery<Res>,
): [string, Translation] {
  return [
    name,
    (bytes) => {
      const query = ask(request.decode(bytes))
      return { ...query, read: (reply) => response.encode(query.read(reply)) }
    },
  ]
}

const PROTOBUF = { 'Content-Type': 'application/protobuf' }
const JSON_TYPE = { 'Content-Type': 'application/json' }

const TRANSLATIONS: ReadonlyMap<string, Translation> = new Map([
  translation(methods.leaseRenew, ({ id }) => {
    const request = messageOf(etcdserverpb.LeaseKeepAliveRequest, { id })
    return {
      method: 'POST',
      path: '/leases',
      headers: PROTOBUF,
      body: etcdserverpb.LeaseKeepAliveRequestCodec.encode(request),
      read: (reply) => {
        const response = messageOf(quoratepeer.LeaseRenewResponse, { status: leaseStatus(reply) })
        if (reply.status !== 200) return response
        const renewed = etcdserverpb.LeaseKeepAliveResponseCodec.decode(reply.body)
        if (renewed.id !== id) throw new Error('lease: renew id mismatch')
        response.ttl = renewed.ttl
        return response
      },
    }
  }),
  translation(methods.leaseTimeToLive, ({ id, keys }) => {
    const request = new leasepb.LeaseInternalRequest()
    request.leaseTimeToLiveRequest = messageOf(etcdserverpb.LeaseTimeToLiveRequest, { id, keys })
    return {
      method: 'POST',
      path: '/leases/internal',
      headers: PROTOBUF,
      body: leasepb.LeaseInternalRequestCodec.encode(request),
      read: (reply) => {
        const response = messageOf(quoratepeer.LeaseTimeToLiveResponse, { status: leaseStatus(reply), ttl: -1 })
        if (reply.status !== 200) return response
        const found = leasepb.LeaseInternalResponseCodec.decode(reply.body).leaseTimeToLiveResponse
        if (found?.id !== id) throw new Error('lease: TTL id mismatch')
        const { ttl, grantedTtl } = found
        return Object.assign(response, { ttl, grantedTtl, keys: found.keys })
      },
    }
  }),
  translation(methods.version, () => ({
    method: 'GET',
    path: '/version',
    headers: {},
    body: '',
    read: (reply) => {
      const { etcdserver: server, etcdcluster: cluster } = jsonOf(reply)
      if (typeof server !== 'string') throw new Error('no version')
      const response = new quoratepeer.VersionResponse()
      response.status = statusOf(QueryCode.OK)
      response.server = server
      // etcd reports `not_decided` until the cluster has a version.
      response.cluster = typeof cluster === 'string' && /^\d/.test(cluster) ? cluster : ''
      return response
    },
  })),
  translation(methods.promoteMember, ({ id, token }) => ({
    method: 'POST',
    path: `/members/promote/${id}`,
    body: '',
    headers: token === '' ? {} : { Authorization: token },
    read: (reply) => {
      const response = messageOf(quoratepeer.PromoteMemberResponse, { status: promoteStatus(reply) })
      if (reply.status === 200) response.members = decodeMemberListJson(reply.body.toString()).map(memberMessage)
      return response
    },
  })),
  translation(methods.hashKv, ({ revision }) => ({
    method: 'GET',
    path: '/members/hashkv',
    headers: JSON_TYPE,
    body: JSON.stringify({ revision }),
    read: (reply) => {
      const response = messageOf(quoratepeer.HashKVResponse, { status: hashStatus(reply) })
      if (response.status?.code !== QueryCode.OK) return response
      // etcd omits fields that are 0 from its JSON.
      const { header, hash = 0, compact_revision: compacted = 0, hash_revision: at = 0 } = jsonOf(reply)
      response.hash = numberOf(hash)
      response.compactRevision = numberOf(compacted)
      response.hashRevision = numberOf(at)
      response.revision = numberOf(isObject(header) ? (header['revision'] ?? 0) : 0)
      return response
    },
  })),
])

const statusOf = (code: quoratepeer.QueryCode, refusal?: Status): quoratepeer.QueryStatus =>
  messageOf(QueryStatus, refusal === undefined ? { code } : { code, grpcCode: refusal.code, error: refusal.message })

/**
 * Maps etcd's response for a lease to a status. An unknown lease is a success without remaining TTL. That needs etcd's
 * exact text, because any other 404 must not make a client believe that its lease and keys are gone.
 */
function leaseStatus({ status, body }: HttpResponse): quoratepeer.QueryStatus {
  if (status === 200 || (status === 404 && body.toString().trim() === 'lease not found')) return statusOf(QueryCode.OK)
  return statusOf(status === 408 ? QueryCode.APPLY_TIMEOUT : QueryCode.NOT_LEADER)
}

function promoteStatus({ status, body }: HttpResponse): quoratepeer.QueryStatus {
  if (status === 200) return statusOf(QueryCode.OK)
  const text = body.toString()
  if (status === 404 && text.includes('ID not found')) return statusOf(QueryCode.NOT_FOUND)
  if (status === 412 && text.includes(errors.learnerNotReady.message)) {
    return statusOf(QueryCode.REFUSED, errors.learnerNotReady)
  }
  if (status === 412 && text.includes('can only promote a learner member')) {
    return statusOf(QueryCode.REFUSED, errors.memberNotLearner)
  }
  return statusOf(QueryCode.NOT_LEADER)
}

function hashStatus({ status, body }: HttpResponse): quoratepeer.QueryStatus {
  if (status === 200) return statusOf(QueryCode.OK)
  const text = body.toString()
  for (const refusal of [errors.compacted, errors.futureRevision]) {
    if (status === 400 && text.includes(refusal.message.replace('etcdserver: ', '')))
      return statusOf(QueryCode.REFUSED, refusal)
  }
  throw new Error(`unknown error: ${text}`)
}

function jsonOf({ status, body }: HttpResponse): Readonly<Record<string, unknown>> {
  const value: unknown = status === 200 ? JSON.parse(body.toString()) : undefined
  if (!isObject(value)) throw new Error(`unexpected response with status ${status}`)
  return value
}

function numberOf(value: unknown): number {
  if (Number.isSafeInteger(value)) return value as number
  throw new Error(`not an integer: ${String(value)}`)
}

function memberMessage(record: MemberRecord): etcdserverpb.Member {
  const { id, name, isLearner } = record
  const lists = { peerUrls: [...record.peerUrls], clientUrls: [...record.clientUrls] }
  return Object.assign(new etcdserverpb.Member(), { id, name, isLearner, ...lists })
}
