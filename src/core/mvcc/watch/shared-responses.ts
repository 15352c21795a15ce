// Responses shared between streams: watchers with the same id and events on different streams get the same response,
// encoded once.

import { type etcdserverpb, SharedWatchResponse } from '../../../proto/index.ts'

/**
 * Number of cache slots; a power of two. Each stream numbers its watchers from 0, so the low ids recur in many streams.
 */
const PLACES = 64
const PLACE_BITS = Math.log2(PLACES)

/** Returns the cache slot for responses to this watch id. */
export const responseCacheSlot = (watchId: bigint): number => Number(BigInt.asUintN(PLACE_BITS, watchId))

/** Caches the responses for one header by watch id. If two ids map to the same slot, the later replaces the earlier. */
export class SharedResponses {
  readonly #header: etcdserverpb.ResponseHeader
  readonly #byPlace: (SharedWatchResponse | undefined)[] = []

  constructor(header: etcdserverpb.ResponseHeader) {
    this.#header = header
  }

  /**
   * Returns the response with `events` for a watcher. A cached one is reused only for the very same array, which must
   * not be modified. `place` is `responseCacheSlot(id)`.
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
