// Reusable memory for long responses. V8 runs a full collection for each 64 MiB of buffers that live long enough to be
// sent, and each one visits the whole key index: a third of the processor time of a list in a large store.

import { poison } from './poison.js'

export const BLOCK_BYTES = 128 * 1024
/** Sent blocks that are kept for the next response: 16 MiB, outside the memory budget. Further ones are freed. */
const SPARE_BLOCKS_MAX = 128

/** Bytes whose memory may go back to a pool. */
export interface LentBytes extends Uint8Array {
  /** Gives the memory back. Only the last reader may call it, and none has to. Idempotent. */
  release?: (() => void) | undefined
  /** Set if the producer has reserved no memory for them: the transport counts all of them until the last is sent. */
  countsWhole?: boolean
}

export class BlockPool {
  /** Weak, so that the next full collection frees the spare blocks. */
  #spare: WeakRef<Uint8Array[]> | undefined

  /** Returns up to `BLOCK_BYTES` with arbitrary content; owned. */
  lend(sizeBytes: number): LentBytes {
    const block = this.#spare?.deref()?.pop() ?? Buffer.allocUnsafeSlow(BLOCK_BYTES)
    const bytes: LentBytes = block.subarray(0, sizeBytes)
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
