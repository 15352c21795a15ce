// Builds the response that names the leader of an election. A large value is read only while it is being sent, so that
// many concurrent callers do not each hold a copy. The lazy key-value pair of the RangeResponse can be reused as it is,
// because both messages have it in protobuf field 2.

import { type Codec, joinParts } from '../../env/index.ts'
import { type PairSource, lazyPairsOf, messageOf, v3electionpb } from '../../proto/index.ts'
import type { InProcessClient } from './in-process-client.ts'
import { type LockQueueRange, oldestPairRequest } from './queue-requests.ts'

const { LeaderResponse, LeaderResponseCodec } = v3electionpb

export interface LazyLeader extends v3electionpb.LeaderResponse {
  /** Replaces `kv` if the value is large. The response must then be sent, so that this source gets closed. */
  lazyKv?: PairSource | undefined
}

export const leaderCodec: Codec<LazyLeader> = {
  ...LeaderResponseCodec,
  source: (response) => response.lazyKv && joinParts([LeaderResponseCodec.encode(response), response.lazyKv]),
}

/** Reads the current leader's key and value. If there is no leader, the response has only a header. */
export async function readLeader(
  client: InProcessClient,
  queue: LockQueueRange,
  signal: AbortSignal,
): Promise<LazyLeader> {
  const range = await client.range(oldestPairRequest(queue), signal, (response) => lazyPairsOf(response) !== undefined)
  const response = messageOf(LeaderResponse, { header: range.header, kv: range.kvs[0] })
  return Object.assign(response, { lazyKv: lazyPairsOf(range) })
}
