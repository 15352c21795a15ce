// Reusable buffers for long responses. Without reuse, V8 runs a full garbage collection for each 64 MiB of buffers that
// live long enough to be sent. Each collection visits the whole key index; in a large store that is a third of the
// processor time of a large range request.

import { poison } from './poison.ts'

export const BLOCK_BYTES = 128 * 1024
/** Sent blocks that are kept for the next response: 16 MiB, outside the memory budget. Further ones are freed. */
const SPARE_BLOCKS_MAX = 128

/** Bytes whose memory may go back to a pool. */
export interface PooledBytes extends Uint8Array {
  /** Returns the memory to the pool. Only the last reader may call this, and calling it is optional. Idempotent. */
  release?: (() => void) | undefined
  /**
   * Set if the producer has reserved no memory for these bytes. The transport then counts their whole length against
   * its limit until the last byte is sent.
   */
  countsWhole?: boolean
}

export class BlockPool {
  /** Blocks that are ready for reuse. The reference is weak, so that the next full garbage collection frees them. */
  #spare: WeakRef<Uint8Array[]> | undefined

  /** Returns an uninitialized buffer of `sizeBytes`, at most `BLOCK_BYTES`. The caller owns it. */
  allocate(sizeBytes: number): PooledBytes {
    const block = this.#spare?.deref()?.pop() ?? Buffer.allocUnsafeSlow(BLOCK_BYTES)
    const bytes: PooledBytes = block.subarray(0, sizeBytes)
    bytes.release = (): void => {
      bytes.release = undefined
      poison?.(bytes)
      let spare = this.#spare?.deref()
      if (spare === undefined) this.#spare = new WeakRef((spare = []))
      if (spare.length < SPARE_BLOCKS_MAX) spare.push(block)
    }
    return bytes
  }
}
