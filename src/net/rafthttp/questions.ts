// Queries to etcd members: each method of our query service becomes the request that etcd's peer port knows for it
// (etcd server/lease/leasehttp/http.go, server/etcdserver/cluster_util.go, corrupt.go).

import type { RequestOptions } from 'node:https'
import { type ClusterId, hexId } from '../../base/index.js'
import { PeerUnavailable, type QueryMethod, type Status } from '../../env/index.js'
import {
  type MemberRecord,
  decodeMemberListJson,
  errors,
  etcdserverpb,
  leasepb,
  quoratepeer,
} from '../../proto/index.js'
import { type PageRequest, requestPage } from '../page-client.js'

const { QueryCode, QueryService, QueryStatus } = quoratepeer
const { methods } = QueryService

export interface EtcdAsker {
  readonly clusterId: ClusterId
  /** Returns the agent, the local address and, for https, the options of TLS for a request to `url`. */
  readonly optionsFor: (url: string) => RequestOptions
}

/** Limit of answers, which may hold all keys of a lease. */
const ANSWER_BYTES_MAX = 100 * 1024 * 1024

/**
 * Asks the etcd member at `urls`, which are tried in turn. Errors have the form that quorate members give them:
 * anything that another attempt may cure reads as `NOT_LEADER`.
 * @throws PeerUnavailable when no URL gives an answer in time, and for methods that etcd does not know.
 */
export async function askEtcd<Req, Res>(
  asker: EtcdAsker,
  urls: readonly string[],
  method: QueryMethod<Req, Res>,
  request: Req,
  timeoutMs: number,
): Promise<Res> {
  const translation = TRANSLATIONS.get(method.name)
  if (translation === undefined) throw new PeerUnavailable(`etcd members have no ${method.name}`)
  const { read, ...page } = translation(method.request.encode(request))
  const headers = { ...page.headers, 'X-Etcd-Cluster-ID': hexId(asker.clusterId) }
  const deadlineMs = performance.now() + timeoutMs
  let cause: unknown
  for (const [i, url] of urls.entries()) {
    // An address that swallows packets leaves time for the others.
    const shareMs = Math.max(1, Math.ceil((deadlineMs - performance.now()) / (urls.length - i)))
    try {
      const answer = await requestPage(
        url,
        { ...page, headers, bytesMax: ANSWER_BYTES_MAX },
        shareMs,
        asker.optionsFor(url),
      )
      const bytes = read(answer)
      return method.response.decode(bytes, 0, bytes.length)
    } catch (error) {
      cause = error
    }
  }
  throw new PeerUnavailable(cause instanceof Error ? cause.message : 'no address', { cause })
}

interface Answer {
  readonly status: number
  readonly body: Buffer
}

/** `read` throws when the answer is not one of etcd's: another address may give a better one. */
type Question<Res> = Omit<PageRequest, 'bytesMax'> & { read(answer: Answer): Res }

/** From an encoded request of the query service to an encoded response. */
type Translation = (request: Uint8Array) => Question<Uint8Array>

interface FullMethod<Req, Res> {
  readonly name: string
  readonly request: { decode(bytes: Uint8Array): Req }
  readonly response: { encode(message: Res): Uint8Array }
}

function translation<Req, Res>(
  { name, request, response }: FullMethod<Req, Res>,
  ask: (request: Req) => Question<Res>,
): [string, Translation] {
  return [
    name,
    (bytes) => {
      const question = ask(request.decode(bytes))
      return { ...question, read: (answer) => response.encode(question.read(answer)) }
    },
  ]
}

const PROTOBUF = { 'Content-Type': 'application/protobuf' }
const JSON_TYPE = { 'Content-Type': 'application/json' }

const TRANSLATIONS: ReadonlyMap<string, Translation> = new Map([
  translation(methods.leaseRenew, ({ id }) => {
    const request = new etcdserverpb.LeaseKeepAliveRequest()
    request.id = id
    return {
      method: 'POST',
      page: '/leases',
      headers: PROTOBUF,
      body: etcdserverpb.LeaseKeepAliveRequestCodec.encode(request),
      read: (answer) => {
        const response = new quoratepeer.LeaseRenewResponse()
        response.status = leaseStatus(answer)
        if (answer.status !== 200) return response
        const renewed = etcdserverpb.LeaseKeepAliveResponseCodec.decode(answer.body)
        if (renewed.id !== id) throw new Error('lease: renew id mismatch')
        response.ttl = renewed.ttl
        return response
      },
    }
  }),
  translation(methods.leaseTimeToLive, ({ id, keys }) => {
    const request = new leasepb.LeaseInternalRequest()
    request.leaseTimeToLiveRequest = new etcdserverpb.LeaseTimeToLiveRequest()
    request.leaseTimeToLiveRequest.id = id
    request.leaseTimeToLiveRequest.keys = keys
    return {
      method: 'POST',
      page: '/leases/internal',
      headers: PROTOBUF,
      body: leasepb.LeaseInternalRequestCodec.encode(request),
      read: (answer) => {
        const response = new quoratepeer.LeaseTimeToLiveResponse()
        response.status = leaseStatus(answer)
        response.ttl = -1
        if (answer.status !== 200) return response
        const found = leasepb.LeaseInternalResponseCodec.decode(answer.body).leaseTimeToLiveResponse
        if (found?.id !== id) throw new Error('lease: TTL id mismatch')
        const { ttl, grantedTtl } = found
        return Object.assign(response, { ttl, grantedTtl, keys: found.keys })
      },
    }
  }),
  translation(methods.version, () => ({
    method: 'GET',
    page: '/version',
    headers: {},
    body: '',
    read: (answer) => {
      const { etcdserver: server, etcdcluster: cluster } = jsonOf(answer)
      if (typeof server !== 'string') throw new Error('no version')
      const response = new quoratepeer.VersionResponse()
      response.status = statusOf(QueryCode.OK)
      response.server = server
      // `not_decided` at first.
      response.cluster = typeof cluster === 'string' && /^\d/.test(cluster) ? cluster : ''
      response.hasAccounts = response.hasDowngrades = true
      return response
    },
  })),
  translation(methods.promoteMember, ({ id, token }) => ({
    method: 'POST',
    page: `/members/promote/${id}`,
    body: '',
    headers: token === '' ? {} : { Authorization: token },
    read: (answer) => {
      const response = new quoratepeer.PromoteMemberResponse()
      response.status = promoteStatus(answer)
      if (answer.status === 200) response.members = decodeMemberListJson(answer.body.toString()).map(memberMessage)
      return response
    },
  })),
  translation(methods.hashKv, ({ revision }) => ({
    method: 'GET',
    page: '/members/hashkv',
    headers: JSON_TYPE,
    body: JSON.stringify({ revision }),
    read: (answer) => {
      const response = new quoratepeer.HashKVResponse()
      response.status = hashStatus(answer)
      if (response.status.code !== QueryCode.OK) return response
      // Go leaves out zeros.
      const { header, hash = 0, compact_revision: compacted = 0, hash_revision: at = 0 } = jsonOf(answer)
      response.hash = numberOf(hash)
      response.compactRevision = numberOf(compacted)
      response.hashRevision = numberOf(at)
      response.revision = numberOf(isRecord(header) ? (header['revision'] ?? 0) : 0)
      return response
    },
  })),
])

function statusOf(code: quoratepeer.QueryCode, refusal?: Status): quoratepeer.QueryStatus {
  const status = new QueryStatus()
  status.code = code
  if (refusal !== undefined) {
    status.grpcCode = refusal.code
    status.error = refusal.message
  }
  return status
}

/**
 * An unknown lease is no error, but has no time left. Only etcd's own words say so: any other page that is missing means
 * nothing, and clients give up the keys of a lost lease.
 */
function leaseStatus({ status, body }: Answer): quoratepeer.QueryStatus {
  if (status === 200 || (status === 404 && body.toString().trim() === 'lease not found')) return statusOf(QueryCode.OK)
  return statusOf(status === 408 ? QueryCode.APPLY_TIMEOUT : QueryCode.NOT_LEADER)
}

function promoteStatus({ status, body }: Answer): quoratepeer.QueryStatus {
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

function hashStatus({ status, body }: Answer): quoratepeer.QueryStatus {
  if (status === 200) return statusOf(QueryCode.OK)
  const text = body.toString()
  for (const refusal of [errors.compacted, errors.futureRevision]) {
    if (status === 400 && text.includes(refusal.message.replace('etcdserver: ', '')))
      return statusOf(QueryCode.REFUSED, refusal)
  }
  throw new Error(`unknown error: ${text}`)
}

function jsonOf({ status, body }: Answer): Readonly<Record<string, unknown>> {
  const value: unknown = status === 200 ? JSON.parse(body.toString()) : undefined
  if (!isRecord(value)) throw new Error(`unexpected answer with status ${status}`)
  return value
}

const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null

function numberOf(value: unknown): number {
  if (Number.isSafeInteger(value)) return value as number
  throw new Error(`no whole number: ${String(value)}`)
}

function memberMessage(record: MemberRecord): etcdserverpb.Member {
  const { id, name, isLearner } = record
  const lists = { peerUrls: [...record.peerUrls], clientUrls: [...record.clientUrls] }
  return Object.assign(new etcdserverpb.Member(), { id, name, isLearner, ...lists })
}
