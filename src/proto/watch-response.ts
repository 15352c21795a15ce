// Encodes watch responses. A response that goes to several streams is encoded only once.

import { EMPTY_BYTES, putVarint, varintSize } from '../base/index.ts'
import { WatchResponse, WatchResponseCodec } from './generated/etcdserverpb.ts'
import type { WireCodec } from './wire.ts'

/** Tag of `events`, the last field of a response. */
const EVENTS = 0x5a
/**
 * From this total size on, events are copied directly into the result. The generated codec copies them twice or more.
 */
const DIRECT_BYTES_MIN = 2048

/** A response for several streams. Its encoding is cached, so it must not be modified once it has been encoded. */
export class SharedWatchResponse extends WatchResponse {
  encoded: Uint8Array | undefined = undefined
  wasSent = false
}

/** Codec of watch responses. Results of `encode` must not be modified, since many streams may share them. */
export const DirectWatchCodec: WireCodec<WatchResponse> = {
  decode: (bytes, start, end) => WatchResponseCodec.decode(bytes, start, end),
  encode: (message) =>
    message instanceof SharedWatchResponse ? (message.encoded ??= encode(message)) : encode(message),
}

/** Returns the encoded size of events, with their tags and lengths. */
export function eventFieldBytes(events: readonly Uint8Array[]): number {
  let sizeBytes = 0
  for (let i = 0; i < events.length; i++) sizeBytes += eventHeadBytes(events[i]!) + events[i]!.length
  return sizeBytes
}

/** Encodes a response as a list of buffers, which includes the events' own buffers instead of copies. */
export function watchPieces(message: WatchResponse): Uint8Array[] {
  // Copies the head out of Node's shared `Buffer` slab. Otherwise it would keep the whole slab alive while queued.
  return eventPieces(message.events, [new Uint8Array(encodeHead(message))])
}

/** Appends the field `events` to `pieces`, without copying the events. */
export function eventPieces(events: readonly Uint8Array[], pieces: Uint8Array[] = []): Uint8Array[] {
  for (const event of events) {
    const head = new Uint8Array(eventHeadBytes(event))
    putEventHead(head, 0, event)
    pieces.push(head, event)
  }
  return pieces
}

/** Encodes all fields that precede the events. */
function encodeHead(message: WatchResponse): Uint8Array {
  const head = new WatchResponse()
  head.header = message.header
  head.watchId = message.watchId
  head.created = message.created
  head.canceled = message.canceled
  head.compactRevision = message.compactRevision
  head.cancelReason = message.cancelReason
  head.fragment = message.fragment
  return WatchResponseCodec.encode(head)
}

/** Returns the size of what `putEventHead` writes. */
export const eventHeadBytes = (event: Uint8Array): number => 1 + varintSize(event.length)

/** Writes the tag and the length of an event, and returns the position after them. */
export function putEventHead(bytes: Uint8Array, pos: number, event: Uint8Array): number {
  bytes[pos] = EVENTS
  return putVarint(bytes, pos + 1, event.length)
}

function encode(message: WatchResponse): Uint8Array {
  const isSmall = eventFieldBytes(message.events) < DIRECT_BYTES_MIN
  return isSmall ? WatchResponseCodec.encode(message) : frameEvents(message.events, encodeHead(message))
}

/** Returns `head` followed by the encoded field `events`. */
export function frameEvents(events: readonly Uint8Array[], head: Uint8Array = EMPTY_BYTES): Uint8Array {
  const bytes = Buffer.allocUnsafe(head.length + eventFieldBytes(events))
  bytes.set(head)
  for (let i = 0, pos = head.length; i < events.length; i++) {
    const event = events[i]!
    pos = putEventHead(bytes, pos, event)
    bytes.set(event, pos)
    pos += event.length
  }
  return bytes
}
