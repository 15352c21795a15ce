// Headers by which members identify themselves below `/raft`, and the marker that distinguishes quorate members from
// etcd members.

import type { IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { clusterId, memberId } from '../../base/index.ts'
import { quoratepeer } from '../../proto/index.ts'
import { PROTOCOL_VERSION } from '../peer/handshake.ts'

const MARKER = 'X-Quorate-Peer-Protocol'

/**
 * Header that marks all our requests and responses under `/raft`. It tells another quorate member to use quorate's
 * protocol instead of etcd's. etcd ignores it.
 */
export const QUORATE_PEER_HEADER: Readonly<Record<string, string>> = { [MARKER]: String(PROTOCOL_VERSION) }

export const isFromQuorate = (headers: IncomingHttpHeaders): boolean => headers[MARKER.toLowerCase()] !== undefined

/**
 * Tells from a response under `/raft` whether the sender is an etcd member. Returns undefined when something else
 * has responded, such as a proxy.
 */
export function speaksEtcd({ headers }: IncomingMessage): boolean | undefined {
  if (isFromQuorate(headers)) return false
  return headers['x-etcd-cluster-id'] === undefined ? undefined : true
}

/**
 * Returns the identity of the sender of a request, in the form of our own handshake. Missing and malformed ids are 0.
 */
export function helloFromHeaders({ headers }: IncomingMessage): quoratepeer.Hello {
  const text = (name: string): string => {
    const value = headers[name]
    return typeof value === 'string' ? value : ''
  }
  const hello = new quoratepeer.Hello()
  hello.protocolVersion = PROTOCOL_VERSION
  hello.clusterId = clusterId(parseHeaderId(text('x-etcd-cluster-id')) ?? 0n)
  hello.fromId = memberId(parseHeaderId(text('x-server-from')) ?? 0n)
  hello.toId = memberId(parseHeaderId(text('x-raft-to')) ?? 0n)
  // etcd before 2.1 sends no version, so a missing header counts as 2.0.0.
  hello.serverVersion = text('x-server-version') || '2.0.0'
  hello.minClusterVersion = text('x-min-cluster-version') || '2.0.0'
  hello.peerUrls = text('x-peerurls')
    .split(',')
    .filter((url) => url !== '')
  return hello
}

/** Returns the server version in a request or response of etcd. */
export const versionFromHeaders = ({ headers }: IncomingMessage): string | undefined =>
  headers['x-server-version']?.toString()

/** Parses a hexadecimal member or cluster ID; undefined if it is malformed. */
export const parseHeaderId = (text: string): bigint | undefined =>
  /^[0-9a-fA-F]{1,16}$/.test(text) ? BigInt(`0x${text}`) : undefined
