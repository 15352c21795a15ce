// Saves large requests their second round trip. A call begins with a small window, so that a request without a
// reservation waits at its client (large-requests.ts). A connection that has brought a larger request gets a first
// window that fits any request, as long as memory is free.
//
// Credit cannot be taken back: once a request has to wait, the window is lowered, but the client may have used it for
// any number of calls by then. Only the connection's own window bounds those bytes, since its further credit follows
// the lowering. So each raised connection counts as that many bytes in the ledger, until its client has
// acknowledged the lowering.
//
// Rejected: counting one request for each connection. A burst would then be refused, where it waits without a raise.

import type { Allowance } from '../../env/index.js'
import { HTTP2_LIMITS, type StreamWindows } from '../http2/index.js'
import { MESSAGE_HEAD_BYTES } from './framing.js'
import { GRPC_LIMITS } from './limits.js'

const LOAN_BYTES = HTTP2_LIMITS.connectionWindowBytes

/** Checks after which an unused window is lowered, although no other connection wants its memory. */
const UNUSED_CHECKS_MAX = 60_000 / HTTP2_LIMITS.checkPeriodMs

/** The number of checks since the connection's last large request, until its window is being lowered. */
type State = number | 'lowering'

/** The server's incomplete requests. */
interface PartialRequests {
  readonly receiveBytesMax: number
  readonly partialBytesMax: number
  readonly partialBytes: number
}

export class RaisedWindows {
  readonly #requests: PartialRequests
  readonly #allowance: Allowance | undefined
  readonly #raised = new Map<StreamWindows, State>()
  /** Set when a request had to wait since the last check. Under such a load, each raise would be lowered at once. */
  #isBusy = false
  /** Set when a connection found no memory since the last check. */
  #isWanted = false

  /** Without an `allowance` that knows of free memory, no window is raised. */
  constructor(requests: PartialRequests, allowance: Allowance | undefined) {
    this.#requests = requests
    this.#allowance = allowance
  }

  /** Memory that is kept for the raised connections. */
  get heldBytes(): number {
    return this.#raised.size * LOAN_BYTES
  }

  /** Called when the length of a large request is known; `waits` if it has got no reservation. */
  onRequest(windows: StreamWindows, sizeBytes: number, waits: boolean): void {
    if (MESSAGE_HEAD_BYTES + sizeBytes <= GRPC_LIMITS.firstWindowBytes) return
    const state = this.#raised.get(windows)
    if (waits) {
      this.#isBusy = true
      if (state !== undefined) this.#lower(windows)
    } else if (typeof state === 'number') this.#raised.set(windows, 0)
    else if (state === undefined && !this.#isBusy) this.#raise(windows)
  }

  /** Lowers all windows if memory has become short, and unused ones after a minute, or for another connection. */
  check(): void {
    const isShort = this.#raised.size > 0 && !this.#hasRoomFor(0)
    for (const [windows, state] of this.#raised) {
      if (state === 'lowering') continue
      if (isShort || state >= (this.#isWanted ? 1 : UNUSED_CHECKS_MAX)) this.#lower(windows)
      else this.#raised.set(windows, state + 1)
    }
    this.#isBusy = this.#isWanted = false
  }

  /** Gives back the memory of a connection, if it has any. */
  release(windows: StreamWindows): void {
    this.#raised.delete(windows)
  }

  #raise(windows: StreamWindows): void {
    if (!this.#hasRoomFor(LOAN_BYTES)) {
      this.#isWanted = true
      return
    }
    this.#raised.set(windows, 0)
    windows.raise(Math.min(MESSAGE_HEAD_BYTES + this.#requests.receiveBytesMax, LOAN_BYTES))
  }

  #lower(windows: StreamWindows): void {
    if (this.#raised.get(windows) === 'lowering') return
    this.#raised.set(windows, 'lowering')
    windows.lower(() => this.release(windows))
  }

  #hasRoomFor(addedBytes: number): boolean {
    const { partialBytes, partialBytesMax } = this.#requests
    if (partialBytes + this.heldBytes + addedBytes > partialBytesMax * GRPC_LIMITS.raisedPart) return false
    return this.#allowance?.isFree?.(addedBytes) === true
  }
}
