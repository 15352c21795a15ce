// Applies the v2 requests in logs written by etcd 3.4 and 3.5, which set member attributes and the cluster version that
// way (etcd 3.5's server/etcdserver/apply_v2.go). Other v2 requests are ignored: v2 data is no part of the v3 state.

import { memberId } from '../../base/index.ts'
import { etcdserverpb } from '../../proto/index.ts'
import type { Membership } from './membership.ts'

const ATTRIBUTES = /^\/0\/members\/([0-9a-f]{1,16})\/attributes$/i
const CLUSTER_VERSION = '/0/version'

/** @throws Error if a member's name or client URLs are not strings. etcd never logs such attributes. */
export function applyLegacyRequest(data: Uint8Array, membership: Membership): void {
  const { method, path, val } = etcdserverpb.RequestCodec.decode(data, 0, data.length)
  if (method !== 'PUT') return
  if (path === CLUSTER_VERSION) return membership.setClusterVersion(val)
  const id = ATTRIBUTES.exec(path)?.[1]
  if (id === undefined) return
  const { name, clientUrls } = parseAttributes(val)
  membership.setAttributes(memberId(BigInt(`0x${id}`)), name, clientUrls)
}

/** Parses a member's attributes. Empty fields are absent, or null where Go wrote an empty list. */
function parseAttributes(text: string): { readonly name: string; readonly clientUrls: readonly string[] } {
  const value: unknown = JSON.parse(text)
  const { name = '', clientURLs } = (value ?? {}) as { readonly name?: unknown; readonly clientURLs?: unknown }
  const clientUrls = clientURLs ?? []
  if (typeof name === 'string' && Array.isArray(clientUrls)) {
    if (clientUrls.every((url): url is string => typeof url === 'string')) return { name, clientUrls }
  }
  throw new Error(`the log holds member attributes that are none: ${text}`)
}
