// Flow control of large unary requests. A request reserves its size as soon as its length is known, and keeps it until
// its response. Without room it waits in order of arrival: its stream gets no credit, so the client keeps the rest.
//
// Rejected: pausing the socket. Small requests, pings and window updates would wait behind the large ones.

import type { Allowance, Clock, Timer } from '../../env/index.js'
import { GRPC_LIMITS } from './limits.js'

export interface LargeRequest {
  /** Whether the whole request has arrived. */
  readonly isReceived: boolean
  /** Called when a request that had to wait has its reservation. */
  onReserved(): void
}

export class LargeRequests {
  readonly #clock: Clock
  readonly #bytesMax: number
  readonly #allowance: Allowance | undefined
  readonly #reserved = new Map<LargeRequest, { readonly sizeBytes: number; readonly sinceMs: number }>()
  /** Sizes of the waiting requests, oldest first. */
  readonly #waiting = new Map<LargeRequest, number>()
  #reservedBytes = 0
  /** Runs while requests wait. */
  #timer: Timer | undefined

  constructor(clock: Clock, bytesMax: number, allowance?: Allowance) {
    this.#clock = clock
    this.#bytesMax = bytesMax
    this.#allowance = allowance
  }

  get reservedBytes(): number {
    return this.#reservedBytes
  }

  has(request: LargeRequest): boolean {
    return this.#reserved.has(request)
  }

  /** Reports whether `request` has its reservation; otherwise `onReserved` follows. Idempotent. */
  reserve(request: LargeRequest, sizeBytes: number): boolean {
    if (this.#reserved.has(request)) return true
    if (this.#waiting.size === 0 && this.#take(request, sizeBytes)) return true
    this.#waiting.set(request, sizeBytes)
    this.#timer ??= this.#clock.every(GRPC_LIMITS.uploadMs, () => this.#passSlowSenders())
    return false
  }

  /** Ends the reservation or the wait. Idempotent. */
  release(request: LargeRequest): void {
    this.#reservedBytes -= this.#reserved.get(request)?.sizeBytes ?? 0
    this.#reserved.delete(request)
    this.#waiting.delete(request)
    for (const [next, sizeBytes] of this.#waiting) {
      if (!this.#take(next, sizeBytes)) return
      this.#waiting.delete(next)
      next.onReserved()
    }
    this.#timer?.cancel()
    this.#timer = undefined
  }

  #take(request: LargeRequest, sizeBytes: number): boolean {
    const fits = this.#reservedBytes + sizeBytes <= this.#bytesMax && this.#allowance?.fits(sizeBytes) !== false
    if (this.#reservedBytes > 0 && !fits) return false
    this.#reserved.set(request, { sizeBytes, sinceMs: this.#clock.monotonicMs() })
    this.#reservedBytes += sizeBytes
    return true
  }

  /** A slow sender keeps its credit, counts only as an incomplete request, and reserves again when it is complete. */
  #passSlowSenders(): void {
    const oldMs = this.#clock.monotonicMs() - GRPC_LIMITS.uploadMs
    for (const [request, { sinceMs }] of [...this.#reserved]) {
      if (!request.isReceived && sinceMs <= oldMs) this.release(request)
    }
  }
}
