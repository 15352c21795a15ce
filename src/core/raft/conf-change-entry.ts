// Encoding of configuration changes in log entries.

import { MalformedMessage } from '../../proto/index.ts'
import { toConfChangeV2 } from './config-change.ts'
import { ConfChangeCodec, ConfChangeV2Codec, EntryType } from './pb.ts'
import type { ConfChange, ConfChangeV2 } from './pb.ts'
import type { EntryPayload } from './raft.ts'

export const encodeConfChange = (change: ConfChange | ConfChangeV2): EntryPayload =>
  'changes' in change
    ? { type: EntryType.EntryConfChangeV2, data: ConfChangeV2Codec.encode(change) }
    : { type: EntryType.EntryConfChange, data: ConfChangeCodec.encode(change) }

/** Decodes the change in an entry of either configuration type; undefined when type or bytes are malformed. */
export const decodeConfChange = (type: number, data: Uint8Array): ConfChangeV2 | undefined => {
  try {
    if (type === EntryType.EntryConfChange) return toConfChangeV2(ConfChangeCodec.decode(data, 0, data.length))
    if (type === EntryType.EntryConfChangeV2) return ConfChangeV2Codec.decode(data, 0, data.length)
    return undefined
  } catch (error) {
    if (!(error instanceof MalformedMessage)) throw error
    return undefined // from a peer: the caller refuses them
  }
}
