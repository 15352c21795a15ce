// Responses shared between streams: watchers with the same id and events on different streams get the same response,
// encoded once.

import { type etcdserverpb, SharedWatchResponse } from '../../../proto/index.js'

/**
 * Number of cache slots; a power of two. Each stream numbers its watchers from 0, so the low ids recur in many streams.
 */
const PLACES = 64
const PLACE_BITS = Math.log2(PLACES)

/** Returns the cache slot for responses to this watch id. */
export const placeOf = (watchId: bigint): number => Number(BigInt.asUintN(PLACE_BITS, watchId))

/** A cache: when two ids share a slot, the later one replaces the other. */
export class SharedResponses {
  readonly #header: etcdserverpb.ResponseHeader
  readonly #byPlace: (SharedWatchResponse | undefined)[] = []

  constructor(header: etcdserverpb.ResponseHeader) {
    this.#header = header
  }

  /**
   * Returns the response for `events`, a frozen list that is shared by all watchers with the same events. `place` is
   * `placeOf(id)`.
   */
  get({ id, place }: { readonly id: bigint; readonly place: number }, events: Uint8Array[]): SharedWatchResponse {
    const known = this.#byPlace[place]
    if (known !== undefined && known.events === events && known.watchId === id) return known
    const response = new SharedWatchResponse()
    response.header = this.#header
    response.watchId = id
    response.events = events
    this.#byPlace[place] = response
    return response
  }
}
