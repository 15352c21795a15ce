// Body bytes of one stream that wait to be sent, in order: buffers ("pieces") and lazily produced messages ("sources").

import { type PooledBytes, RingQueue } from '../../base/index.ts'
import { SourceReader } from '../../api/invoker/index.ts'
import { HTTP2_LIMITS } from './limits.ts'

/**
 * Reports whether a source is small enough to skip the memory limits for pulling. Its whole size then counts at once.
 */
export const isSmallSource = (source: SourceReader): boolean =>
  source.sizeBytes <= HTTP2_LIMITS.smallBytes && !source.isDeferred
const isHeld = (source: SourceReader): boolean => source.isInMemory || isSmallSource(source)

export class SendQueue {
  /** All bytes, those that sources have yet to produce included. */
  sizeBytes = 0
  /** Bytes that count as in memory: all buffers, and the sources that are small or already wholly in memory. */
  heldBytes = 0
  sourceCount = 0
  /** Number of sources that are still to be read from the store. Each pins a revision. */
  lazyCount = 0
  /** Values of `sourceCount`, `heldBytes` and `pulledBytes` when `Sender` last added this queue to its totals. */
  countedSources = 0
  countedHeldBytes = 0
  countedPulledBytes = 0
  /** Number of periodic checks since this queue last sent bytes; used to detect a stalled stream. */
  idleChecks = 0
  readonly #items = new RingQueue<PooledBytes | SourceReader>(4)
  /** Bytes of the first piece that are already sent. */
  #offset = 0

  /** The source at the head of the queue, if any. Sources further back produce no bytes yet. */
  get source(): SourceReader | undefined {
    const first = this.#items.peek()
    return first instanceof SourceReader ? first : undefined
  }

  /** Bytes that were produced by a pull and are not sent yet. */
  get pulledBytes(): number {
    const { source } = this
    return source === undefined || isHeld(source) ? 0 : source.countedBytes
  }

  /** Whether the source at the head of the queue has been sent in part. */
  get isWithinSource(): boolean {
    const { source } = this
    return source !== undefined && source.leftBytes < source.sizeBytes
  }

  push(item: PooledBytes | SourceReader): void {
    this.#items.push(item)
    const isSource = item instanceof SourceReader
    const sizeBytes = isSource ? item.sizeBytes : item.length
    this.sizeBytes += sizeBytes
    if (!isSource || isHeld(item)) this.heldBytes += sizeBytes
    if (isSource) this.sourceCount++
    if (isSource && !item.isInMemory) this.lazyCount++
  }

  /** Returns how many bytes `take` can copy now, at most `maxBytes`. */
  readyBytes(maxBytes: number): number {
    if (this.sourceCount === 0) return Math.min(this.sizeBytes, maxBytes)
    let sizeBytes = -this.#offset
    for (let i = 0; sizeBytes < maxBytes; i++) {
      const item = this.#items.at(i)
      if (item instanceof SourceReader) return Math.min(sizeBytes + item.readyBytes, maxBytes)
      sizeBytes += item.length
    }
    return maxBytes
  }

  /** Copies the next `sizeBytes`, which are ready, to `out` at `pos`. */
  take(sizeBytes: number, out: Uint8Array, pos: number): void {
    this.sizeBytes -= sizeBytes
    this.idleChecks = 0
    for (const end = pos + sizeBytes; pos < end;) {
      const item = this.#items.peek()!
      if (item instanceof SourceReader) {
        item.take(end - pos, out, pos)
        if (isHeld(item)) this.heldBytes -= end - pos
        if (item.leftBytes > 0) return
        this.#items.shift()
        this.sourceCount--
        if (!item.isInMemory) this.lazyCount--
        return
      }
      const taken = Math.min(end - pos, item.length - this.#offset)
      out.set(taken === item.length ? item : item.subarray(this.#offset, this.#offset + taken), pos)
      pos += taken
      this.heldBytes -= taken
      this.#offset += taken
      if (this.#offset < item.length) continue
      this.#items.shift()
      this.#offset = 0
      item.release?.()
    }
  }

  /** Closes all sources, and cuts the queue off before the first of them. */
  dropSources(): void {
    if (this.sourceCount === 0) return
    const items = this.#items.drain()
    const first = items.findIndex((item) => item instanceof SourceReader)
    this.sizeBytes = this.heldBytes = -this.#offset
    this.sourceCount = this.lazyCount = 0
    for (const item of items.slice(0, first)) this.push(item)
    for (const item of items) if (item instanceof SourceReader) item.close()
  }
}
