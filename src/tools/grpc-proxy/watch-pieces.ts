// Cuts the watch responses of a member between revisions.

import { SharedWatchResponse, type etcdserverpb, messageOf, modRevisionOf, mvccpb } from '../../proto/index.js'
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

export const piecesFrom = (pieces: readonly WatchResponse[], revision: number): WatchResponse[] =>
  pieces
    .map((piece) => ({ ...piece, events: piece.events.filter((event) => revisionOf(event) >= revision) }))
    .filter(({ events }) => events.length > 0)
