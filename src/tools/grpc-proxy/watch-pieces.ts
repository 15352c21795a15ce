// Cuts the watch responses of a member between revisions, and gives each a header that fits its events.

import { SharedWatchResponse, etcdserverpb, messageOf, modRevisionOf, mvccpb } from '../../proto/index.js'
import { PROXY_LIMITS } from './limits.js'
import type { LaneSteps } from './watch-lane.js'

type WatchResponse = etcdserverpb.WatchResponse

export const revisionOf = (event: Uint8Array): number =>
  modRevisionOf(mvccpb.EventCodec.decode(event, 0, event.length).kv!)

/**
 * Appends responses of whole revisions to `pieces`. etcd joins a thousand revisions of any size from its history, from
 * which a watcher that has paused here continues.
 */
export function* split(response: WatchResponse, pieces: WatchResponse[]): LaneSteps {
  const { events } = response
  const cut = (from: number, to: number): void =>
    void pieces.push(messageOf(SharedWatchResponse, { ...response, events: events.slice(from, to) }))
  // Positions of the piece's first event and of the current revision's, and the bytes from each on.
  let [pieceAt, pieceBytes, revisionAt, revisionBytes, revision] = [0, 0, 0, 0, 0]
  for (const [i, event] of events.entries()) {
    const own = revisionOf(event)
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
 * Lowers the header of each whole response among `pieces` to the revision of its last event, which is `last` for the
 * final one. Some clients resume after the header, and would skip the later pieces, or the later batches of a member
 * that names its newest revision, as etcd does. Fragments get the header of the piece that completes them.
 */
export function lowerHeaders(pieces: readonly WatchResponse[], last: number): void {
  let revision = last
  for (let i = pieces.length - 1; i >= 0; i--) {
    const piece = pieces[i]!
    if (i < pieces.length - 1 && !piece.fragment) revision = revisionOf(piece.events.at(-1)!)
    if (piece.header !== undefined && piece.header.revision > revision)
      piece.header = messageOf(etcdserverpb.ResponseHeader, { ...piece.header, revision })
  }
}

export const piecesFrom = (pieces: readonly WatchResponse[], revision: number): WatchResponse[] =>
  pieces
    .map((piece) => ({ ...piece, events: piece.events.filter((event) => revisionOf(event) >= revision) }))
    .filter(({ events }) => events.length > 0)
