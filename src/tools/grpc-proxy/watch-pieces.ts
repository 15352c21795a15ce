// Cuts the watch responses of a member between revisions, and gives each a header that fits its events.

import { SharedWatchResponse, etcdserverpb, messageOf, modRevisionOf, mvccpb } from '../../proto/index.ts'
import { PROXY_LIMITS } from './limits.ts'
import type { WatchWorkSteps } from './watch-lane.ts'

type WatchResponse = etcdserverpb.WatchResponse

export const eventRevisionOf = (event: Uint8Array): number =>
  modRevisionOf(mvccpb.EventCodec.decode(event, 0, event.length).kv!)

/**
 * Splits a large response between revisions, and appends the results to `pieces`. When a paused watcher catches up,
 * etcd sends up to a thousand revisions of any size in one response, which may exceed what the client accepts.
 */
export function* splitWatchResponse(response: WatchResponse, pieces: WatchResponse[]): WatchWorkSteps {
  const { events } = response
  const cut = (from: number, to: number): void =>
    void pieces.push(messageOf(SharedWatchResponse, { ...response, events: events.slice(from, to) }))
  // Positions of the piece's first event and of the current revision's, and the bytes from each on.
  let [pieceAt, pieceBytes, revisionAt, revisionBytes, revision] = [0, 0, 0, 0, 0]
  for (const [i, event] of events.entries()) {
    const own = eventRevisionOf(event)
    if (own !== revision) [revision, revisionAt, revisionBytes] = [own, i, 0]
    pieceBytes += event.length
    revisionBytes += event.length
    if (pieceBytes > PROXY_LIMITS.joinedBytes && revisionAt > pieceAt) {
      cut(pieceAt, revisionAt)
      ;[pieceAt, pieceBytes] = [revisionAt, revisionBytes]
    }
    yield 1
  }
  cut(pieceAt, events.length)
}

/**
 * Lowers the header revision of each response to that of its last event; `last` is that of the final response. Some
 * clients resume after the header's revision. etcd puts its newest revision there even while more batches follow, so
 * such a client would skip events. Fragments get the revision of the response that completes them.
 */
export function lowerHeaderRevisions(pieces: readonly WatchResponse[], last: number): void {
  let revision = last
  for (let i = pieces.length - 1; i >= 0; i--) {
    const piece = pieces[i]!
    if (i < pieces.length - 1 && !piece.fragment) revision = eventRevisionOf(piece.events.at(-1)!)
    if (piece.header !== undefined && piece.header.revision > revision)
      piece.header = messageOf(etcdserverpb.ResponseHeader, { ...piece.header, revision })
  }
}

export const responsesFromRevision = (pieces: readonly WatchResponse[], revision: number): WatchResponse[] =>
  pieces
    .map((piece) => ({ ...piece, events: piece.events.filter((event) => eventRevisionOf(event) >= revision) }))
    .filter(({ events }) => events.length > 0)
