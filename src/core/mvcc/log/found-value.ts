// The result of looking up a revision.

import { EMPTY_BYTES } from '../../../base/index.ts'
import { CHUNK_BYTES } from './chunk.ts'

/** Location of a KeyValue; refilled by each lookup, and valid until the next read or write. */
export class FoundValue {
  bytes: Uint8Array = EMPTY_BYTES
  start = 0
  end = 0
  /**
   * Position of the revision's chunk (`RevisionLog.placeOf`), for sorting disk reads. Valid if it was not in memory.
   */
  place = 0

  /**
   * True when the value fills a row of its own. The memory of such a row is never reused, so the value can be kept
   * without a copy.
   */
  get isLarge(): boolean {
    return this.bytes.length > CHUNK_BYTES
  }

  /** Returns the KeyValue in frozen bytes that stay valid after this turn, copying it if necessary. */
  keep(): Uint8Array {
    const { bytes, start, end } = this
    if (this.isLarge) return bytes.subarray(start, end)
    const kv = Buffer.allocUnsafe(end - start)
    kv.set(bytes.subarray(start, end))
    return kv
  }
}
