// Measures the round trip to an etcd member, and how far its clock is off.

import { type MemberId, NO_MEMBER } from '../../base/index.js'
import type { LinkHealth } from '../peer/link-health.js'
import { isFromQuorate } from './headers.js'
import type { StreamReaderParts } from './stream-reader.js'

const PATH = '/raft/probing'
const NOW = /"Now":"([^"]+)"/

/** Sends one probe. Never rejects: the streams report the same failures. */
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

/** Tells whether an etcd member of any cluster responds at `url`. Never rejects. */
export async function isEtcdAt({ context, dialer }: StreamReaderParts, url: string): Promise<boolean> {
  if (context.closed.signal.aborted) return false
  const response = await dialer.get(url, PATH, NO_MEMBER, context.options.dialTimeoutMs).catch(() => undefined)
  return response !== undefined && NOW.test(response.body.toString()) && !isFromQuorate(response.headers)
}
