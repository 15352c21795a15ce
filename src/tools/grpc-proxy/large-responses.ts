// Memory for responses that are larger than a flow-control window.
//
// Most are passed on piece by piece: the member is held back while the client is behind. A response that the proxy has
// to change or cache is gathered first, and waits at the member until its whole size fits into the budget. Clients that
// do not read would keep that budget, and memory of the member, so they lose their responses when others are short of
// it.
//
// Each response under way can fill its window, so their number is bounded too. A read beyond it is canceled, and sent
// again when it has a place.

import { RingQueue } from '../../base/index.js'
import {
  type Blocks,
  type Clock,
  Code,
  type MemberCall,
  type MessageSource,
  sourceOf,
  type Status,
  type Timer,
  Wakeup,
} from '../../env/index.js'
import { PROXY_LIMITS } from './limits.js'

const PULL_BYTES = 128 * 1024
/**
 * Time after which a pull completes with few bytes or none: the member may be waiting for the pull of another
 * response.
 */
const PULL_MS = 20
const CHECK_MS = 1000
const UNREAD: Status = { code: Code.resourceExhausted, message: 'grpc-proxy: the response was not read in time' }

/** One response's part of the budget. */
export interface Share {
  sizeBytes: number
  /** Called at the end of a wait. */
  onGranted?(): void
  /** Called while others are short of memory. */
  onPressure?(nowMs: number): void
}

export class LargeResponses {
  readonly clock: Clock
  readonly #granted = new Set<Share>()
  /** Ordered oldest first. */
  readonly #waiting = new Set<Share>()
  /** Reads without a place, oldest first. */
  readonly #deferred = new Set<Share>()
  #grantedBytes = 0
  #check: Timer | undefined

  constructor(clock: Clock) {
    this.clock = clock
  }

  get isFull(): boolean {
    return this.#count() >= PROXY_LIMITS.largeResponses
  }

  get defersReads(): boolean {
    return this.#deferred.size > 0 || this.#count() >= PROXY_LIMITS.largeReads
  }

  get waitingCalls(): number {
    return this.#waiting.size + this.#deferred.size
  }

  #count(): number {
    return this.#granted.size + this.#waiting.size
  }

  /** Returns the bytes by which a window may grow now. */
  spareBytes(wantedBytes: number): number {
    // Half of the budget is left to responses that cannot do without.
    const freeBytes = this.#waiting.size > 0 ? 0 : PROXY_LIMITS.responseBytes / 2 - this.#grantedBytes
    return Math.max(0, Math.min(wantedBytes, PROXY_LIMITS.readAheadBytes, freeBytes))
  }

  /**
   * Returns the bytes by which a window may grow before the size of its response is known: only for a few at a time.
   */
  get advanceBytes(): number {
    return this.#grantedBytes < PROXY_LIMITS.readAheadBytes ? this.spareBytes(PROXY_LIMITS.readAheadBytes / 2) : 0
  }

  /** Counts a share at once. */
  add(share: Share): void {
    this.#granted.add(share)
    this.#grantedBytes += share.sizeBytes
    this.#check ??= this.clock.every(CHECK_MS, () => this.#relieve())
  }

  /** Counts a share when it fits, or is alone. */
  wait(share: Share): void {
    this.#waiting.add(share)
    this.#grant()
  }

  /** Counts a share when there is a place for another read. Only while `defersReads`. */
  defer(share: Share): void {
    this.#deferred.add(share)
  }

  /** Idempotent. */
  remove(share: Share): void {
    if (this.#granted.delete(share)) this.#grantedBytes -= share.sizeBytes
    this.#waiting.delete(share)
    this.#deferred.delete(share)
    // Not at once: a gathered response comes back as a `LargeResponse` within this turn.
    if (this.waitingCalls > 0) this.clock.soon(() => this.#grant())
    if (this.#granted.size > 0) return
    this.#check?.cancel()
    this.#check = undefined
  }

  /** Returns an encoded response in a form that stays counted until its client has read it. `bytes` are frozen. */
  counted(bytes: Uint8Array): Uint8Array | RelayedResponse {
    if (bytes.length <= PROXY_LIMITS.windowBytes) return bytes
    const response = new RelayedResponse(this, bytes.length, bytes.length, undefined)
    response.push(bytes)
    return response
  }

  #grant(): void {
    for (const share of this.#deferred) {
      if (this.#count() >= PROXY_LIMITS.largeReads) break
      this.#deferred.delete(share)
      this.add(share)
      share.onGranted?.()
    }
    for (const share of this.#waiting) {
      const fits = this.#grantedBytes + share.sizeBytes <= PROXY_LIMITS.responseBytes
      // A response above half of the budget may never fit beside the windows of others.
      if (!fits && this.#grantedBytes > PROXY_LIMITS.responseBytes / 2) return
      this.#waiting.delete(share)
      this.add(share)
      share.onGranted?.()
    }
  }

  #relieve(): void {
    if (this.#waiting.size === 0 && this.#granted.size <= PROXY_LIMITS.unreadResponses) return
    const nowMs = this.clock.monotonicMs()
    for (const share of this.#granted) share.onPressure?.(nowMs)
  }
}

/** A response on its way from a member, or from memory, to a client. */
export class RelayedResponse implements MessageSource {
  readonly sizeBytes: number
  readonly blocks: Blocks
  readonly isInMemory = false
  readonly #budget: LargeResponses
  readonly #share: Share
  readonly #call: MemberCall | undefined
  readonly #pieces = new RingQueue<Uint8Array>()
  #heldBytes = 0
  /** Bytes that have not arrived yet. */
  #missingBytes: number
  readonly #wakeup = new Wakeup()
  /** Runs while the generator waits for bytes. */
  #pullTimer: Timer | undefined
  #pulledMs: number
  #failure: Status | undefined

  /** `call` brings the pieces, and is canceled if they are no longer needed. */
  constructor(budget: LargeResponses, sizeBytes: number, shareBytes: number, call: MemberCall | undefined) {
    this.sizeBytes = sizeBytes
    this.blocks = sourceOf(sizeBytes, this.#blocks(), () => this.#abandon(UNREAD)).blocks
    this.#budget = budget
    this.#call = call
    this.#pulledMs = budget.clock.monotonicMs()
    this.#missingBytes = sizeBytes
    this.#share = {
      sizeBytes: shareBytes,
      onPressure: (nowMs) => {
        if (nowMs - this.#pulledMs >= PROXY_LIMITS.unreadMs) this.#abandon(UNREAD)
      },
    }
    budget.add(this.#share)
  }

  push(piece: Uint8Array): void {
    for (let pos = 0; pos < piece.length; pos += PULL_BYTES) this.#pieces.push(piece.subarray(pos, pos + PULL_BYTES))
    this.#heldBytes += piece.length
    this.#missingBytes -= piece.length
    // Each delivery costs a write.
    if (this.#heldBytes >= PULL_BYTES || this.#missingBytes === 0) this.#wake()
    if (this.#heldBytes > PULL_BYTES) this.#call?.hold()
  }

  /** Called at the end of the member's call. */
  onEnd(status: Status): void {
    if (this.#missingBytes > 0) this.#abandon(status)
  }

  *#blocks(): Blocks {
    const { clock } = this.#budget
    while (!this.#hasFailed() && this.#heldBytes + this.#missingBytes > 0) {
      this.#widen()
      this.#pulledMs = clock.monotonicMs()
      if (this.#heldBytes === 0) this.#pullTimer = clock.after(PULL_MS, () => this.#wake())
      while (this.#pullTimer !== undefined) yield this.#wakeup.wait()
      const piece = this.#pieces.shift()
      if (piece !== undefined) {
        this.#heldBytes -= piece.length
        if (this.#heldBytes <= PULL_BYTES) this.#call?.release()
        yield piece
      }
      // The client gets what there is.
      if (this.#heldBytes === 0 && this.#missingBytes > 0 && !this.#hasFailed()) yield
    }
    return this.#failure
  }

  #hasFailed(): boolean {
    return this.#failure !== undefined
  }

  /** Gives the response a wider window if there was no memory for it at its start. */
  #widen(): void {
    if (this.#share.sizeBytes > 0 || this.#hasFailed()) return
    const spareBytes = this.#budget.spareBytes(this.#missingBytes)
    if (spareBytes === 0) return
    this.#budget.remove(this.#share)
    this.#share.sizeBytes = spareBytes
    this.#budget.add(this.#share)
    this.#call?.widen(spareBytes)
  }

  #abandon(status: Status): void {
    if (this.#hasFailed()) return
    this.#failure = status
    this.#pieces.clear()
    this.#budget.remove(this.#share)
    // After the last byte the member ends the stream by itself.
    if (this.#missingBytes > 0) this.#call?.cancel()
    this.#wake()
  }

  #wake(): void {
    this.#pullTimer?.cancel()
    this.#pullTimer = undefined
    this.#wakeup.wake()
  }
}
