// The response that names the leader of an election. A large value stays lazy, as in the range that reads it, so a
// crowd of callers holds no copies. Both messages have their pair in field 2.

import { type Codec, joinParts } from '../../env/index.js'
import { type PairSource, lazyPairsOf, messageOf, v3electionpb } from '../../proto/index.js'
import type { InnerCalls } from './inner-calls.js'
import { type Queue, oldestIn } from './queue-requests.js'

const { LeaderResponse, LeaderResponseCodec } = v3electionpb

export interface LazyLeader extends v3electionpb.LeaderResponse {
  /** Stands for `kv`. A response that has it must be sent. */
  lazyKv?: PairSource | undefined
}

export const leaderCodec: Codec<LazyLeader> = {
  ...LeaderResponseCodec,
  source: (response) => response.lazyKv && joinParts([LeaderResponseCodec.encode(response), response.lazyKv]),
}

/** Without a leader, the response has only its header. */
export async function readLeader(calls: InnerCalls, queue: Queue, signal: AbortSignal): Promise<LazyLeader> {
  const range = await calls.range(oldestIn(queue), signal, (response) => lazyPairsOf(response) !== undefined)
  const response = messageOf(LeaderResponse, { header: range.header, kv: range.kvs[0] })
  return Object.assign(response, { lazyKv: lazyPairsOf(range) })
}
