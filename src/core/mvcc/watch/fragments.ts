// Splits large responses into fragments, for watchers that asked for it.
//
//   WatchResponse   0a len header, 10 watch_id, 18 created, 20 canceled, 28 compact_revision, 32 len cancel_reason,
//                   38 01 fragment, then per event: 5a len Event

import { varintSize } from '../../../base/index.ts'
import { etcdserverpb } from '../../../proto/index.ts'

/** Encoded size of the field `fragment = true`. */
export const FRAGMENT_FLAG_BYTES = 2

/** Returns the encoded size of a WatchResponse without its events: header and watch id. */
export const emptyWatchResponseSize = (header: etcdserverpb.ResponseHeader, watchId: bigint): number => {
  const frame = new etcdserverpb.WatchResponse()
  frame.header = header
  frame.watchId = watchId
  return etcdserverpb.WatchResponseCodec.encode(frame).length
}

/** Returns the encoded size of an event within a response. */
export const eventSize = (event: Uint8Array): number => 1 + varintSize(event.length) + event.length

/**
 * Splits `events` into fragments, in order. Each takes as many events as keep its response below `thresholdBytes`, but
 * at least one. `frameBytes` is the size of a response without events.
 */
export const splitEvents = (events: Uint8Array[], frameBytes: number, thresholdBytes: number): Uint8Array[][] => {
  let total = frameBytes
  for (const event of events) total += eventSize(event)
  if (total < thresholdBytes || events.length < 2) return [events]
  const pieces: Uint8Array[][] = []
  let piece: Uint8Array[] = []
  let size = frameBytes + FRAGMENT_FLAG_BYTES
  for (const event of events) {
    const added = eventSize(event)
    if (piece.length > 0 && size + added >= thresholdBytes) {
      pieces.push(piece)
      piece = []
      size = frameBytes + FRAGMENT_FLAG_BYTES
    }
    piece.push(event)
    size += added
  }
  pieces.push(piece)
  return pieces
}
