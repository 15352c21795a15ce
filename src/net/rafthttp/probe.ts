// Probes an etcd member: its round trip, how far its clock is off, and whether its URL would carry our tunnel.

import { type MemberId, NO_MEMBER } from '../../base/index.ts'
import { requestFailure } from '../grpc/dial-failure.ts'
import { TUNNEL_PATH } from '../peer/http-tunnel.ts'
import type { LinkHealth } from '../peer/link-health.ts'
import { isFromQuorate } from './headers.ts'
import type { StreamReaderParts } from './stream-reader.ts'

const PATH = '/raft/probing'
const NOW = /"Now":"([^"]+)"/

/** Measures round-trip time and clock drift once. It ignores failures, which the streams already report. */
export async function probe(
  { context, dialer }: StreamReaderParts,
  id: MemberId,
  url: string,
  health: LinkHealth,
): Promise<void> {
  const startMs = context.nowMs()
  const response = await dialer.get(url, PATH, id, context.readTimeoutMs).catch(() => undefined)
  if (response?.status !== 200) return
  const roundTripMs = context.nowMs() - startMs
  const wallMs = context.options.clock.wallMs() - roundTripMs / 2
  const theirMs = Date.parse(NOW.exec(response.body.toString())?.[1] ?? '')
  if (!Number.isNaN(theirMs)) health.onRoundTrip(roundTripMs / 1000, wallMs - theirMs)
}

/**
 * Checks whether a proxy in front of an etcd member would forward our tunnel's requests. Returns the problem, or an
 * empty text. etcd does not know the path, so any response but its own 404 comes from a proxy. Never rejects.
 */
export async function probeTunnel({ context, dialer }: StreamReaderParts, id: MemberId, url: string): Promise<string> {
  try {
    const { status, body } = await dialer.get(url, TUNNEL_PATH, id, context.readTimeoutMs)
    if (status === 404 && body.toString().trim() === '404 page not found') return ''
    return `a proxy responds to ${url}${TUNNEL_PATH} with status ${status}`
  } catch (error) {
    return `${url}${TUNNEL_PATH}: ${requestFailure(error as Error)}`
  }
}

/** Tells whether an etcd member of any cluster responds at `url`. Never rejects. */
export async function isEtcdAt({ context, dialer }: StreamReaderParts, url: string): Promise<boolean> {
  if (context.closed.signal.aborted) return false
  const response = await dialer.get(url, PATH, NO_MEMBER, context.options.dialTimeoutMs).catch(() => undefined)
  return response !== undefined && NOW.test(response.body.toString()) && !isFromQuorate(response.headers)
}
