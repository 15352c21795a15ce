// Forwards one unary call to the cluster as encoded bytes: picks a member, retries, and delivers the response.
//
// A call is retried only if no member can have executed it, or if it changes nothing. Unlike the Node.js client's
// `Servers`, this adds no timeout, header or hedged request: those are up to the proxy's clients.

import {
  type CallHeaders,
  Code,
  type MemberCall,
  type MemberLink,
  type ResponseListener,
  type Status,
} from '../../env/index.ts'
import { errors } from '../../proto/index.ts'
import { RelayedResponse, type LargeResponseBudget, type ResponseReservation } from './large-responses.ts'
import { PROXY_LIMITS } from './limits.ts'
import type { LinkWaiter, UpstreamLinks } from './links.ts'

/** State that all unary calls share. */
export interface ExchangeContext {
  readonly links: UpstreamLinks
  readonly large: LargeResponseBudget
  readonly receiveBytesMax: number
  /** Number of unfinished calls, and the total size of their requests. */
  calls: number
  callBytes: number
}

export interface MethodRoute {
  readonly path: string
  /** Set for a method that changes nothing. */
  readonly isRepeatable: boolean
  /** Set if the response is likely large. Its flow-control window is then widened in advance, to save a round trip. */
  readonly isList?: boolean
}

/** Receives the outcome of a call: one method is called once, unless the call is canceled. */
export interface OutcomeListener {
  /** Responses up to this size are buffered and delivered whole. Larger ones may come as a `RelayedResponse`. */
  readonly wholeBytesMax: number
  /** Receives the response. Bytes may be shared, and must not be changed. The listener owns a `RelayedResponse`. */
  onResponse(response: Uint8Array | RelayedResponse): void
  onFailure(status: Status): void
}

/** Limit on the retries of a request that no member has seen, as when its connection got a GOAWAY. */
const UNSENT_MAX = 8
const NONE_TRIED: readonly MemberLink[] = []
const NO_RESPONSE: Status = { code: Code.internal, message: 'cardinality violation: expected one response message' }

/** Tells whether the member or its connection has failed, so that another attempt may succeed. */
export const isMemberUnavailable = ({ code }: Status): boolean => code === Code.unavailable || code === Code.canceled

/** Tells whether a member has refused a call before executing it, for a reason that may not hold for the others. */
export const isRetryableRefusal = ({ message }: Status, headers: CallHeaders): boolean =>
  message === errors.notSupportedForLearner.message ||
  message === errors.snapshotUnconfirmed.message ||
  (message === errors.noLeader.message && headers.hasleader !== undefined)

export class UnaryExchange implements ResponseListener, LinkWaiter {
  readonly #context: ExchangeContext
  readonly #route: MethodRoute
  readonly #request: Uint8Array
  readonly #headers: CallHeaders
  /** Receiver of the outcome; undefined once it has been called, or the call was canceled. */
  #outcome: OutcomeListener | undefined
  #tried = NONE_TRIED
  #unsent = 0
  #link: MemberLink | undefined = undefined
  #call: MemberCall | undefined = undefined
  #response: Uint8Array | RelayedResponse | undefined = undefined
  /** Memory reservation for a large response that is buffered whole. */
  #reservation: ResponseReservation | undefined = undefined
  /** Memory reservation for the wider flow-control window that a list request gets before its response begins. */
  #advance: ResponseReservation | undefined = undefined
  /** Slot for a read that was canceled because too many large responses were in flight, and is to be sent again. */
  #place: ResponseReservation | undefined = undefined

  constructor(
    context: ExchangeContext,
    route: MethodRoute,
    request: Uint8Array,
    headers: CallHeaders,
    outcome: OutcomeListener,
  ) {
    this.#context = context
    this.#route = route
    this.#request = request
    this.#headers = headers
    this.#outcome = outcome
  }

  start(): void {
    const context = this.#context
    const isFull = context.calls >= PROXY_LIMITS.calls || context.callBytes >= PROXY_LIMITS.callBytes
    context.calls++
    context.callBytes += this.#request.length
    if (isFull) this.#settle()?.onFailure(errors.tooManyRequests)
    else this.#send()
  }

  /** Idempotent. */
  cancel(): void {
    this.#context.links.withdraw(this)
    if (this.#settle() !== undefined) this.#call?.cancel()
  }

  onConnected(): void {
    this.#tried = NONE_TRIED
    this.#send()
  }

  onMessage(bytes: Uint8Array): void {
    if (this.#response === undefined) this.#response = bytes
    else this.#refuse(NO_RESPONSE)
  }

  onBegun(sizeBytes: number): ((piece: Uint8Array) => void) | undefined {
    const { large } = this.#context
    const call = this.#call!
    const beyondBytes = sizeBytes - PROXY_LIMITS.windowBytes
    if (this.#response !== undefined) return void this.#refuse(NO_RESPONSE)
    if (beyondBytes <= 0) return undefined
    if (this.#place !== undefined) large.remove(this.#place)
    else if (this.#route.isRepeatable && large.defersReads) return void this.#defer()
    else if (large.isFull) return void this.#refuse(errors.tooManyRequests)
    if (sizeBytes <= this.#outcome!.wholeBytesMax) {
      call.hold()
      const onGranted = (): void => {
        call.widen(Math.min(beyondBytes, PROXY_LIMITS.readAheadBytes))
        call.release()
      }
      return void large.wait((this.#reservation = { sizeBytes, onGranted }))
    }
    const advanceBytes = Math.min(this.#advance?.sizeBytes ?? 0, sizeBytes)
    const spareBytes = large.spareBytes(Math.min(sizeBytes, PROXY_LIMITS.readAheadBytes) - advanceBytes)
    call.widen(spareBytes)
    const response = (this.#response = new RelayedResponse(large, sizeBytes, advanceBytes + spareBytes, call))
    this.#settle()!.onResponse(response)
    return (piece) => response.push(piece)
  }

  onEnd(status: Status, isSent: boolean): void {
    const response = this.#response
    if (response instanceof RelayedResponse) return response.onEnd(status)
    if (status.code === Code.ok) {
      return response === undefined ? this.#refuse(NO_RESPONSE) : this.#settle()?.onResponse(response)
    }
    this.#response = undefined
    this.#giveBack()
    if (!isSent && this.#unsent++ < UNSENT_MAX) return this.#send()
    this.#tried = [...this.#tried, this.#link!]
    const mayRepeat =
      isRetryableRefusal(status, this.#headers) || (isMemberUnavailable(status) && this.#route.isRepeatable)
    if (mayRepeat && this.#context.links.hasOther(this.#tried)) this.#send()
    else this.#settle()?.onFailure(status)
  }

  #send(): void {
    const { links, large, receiveBytesMax } = this.#context
    const link = (this.#link = links.next(this.#tried))
    if (link === undefined) return links.wait(this)
    this.#call = link.call(this.#route.path, this.#headers, receiveBytesMax, this)
    this.#call.write(this.#request, true)
    const sizeBytes = this.#route.isList === true ? large.advanceBytes : 0
    if (sizeBytes === 0) return
    large.add((this.#advance = { sizeBytes }))
    this.#call.widen(sizeBytes)
  }

  #defer(): void {
    this.#call!.cancel()
    this.#giveBack()
    this.#context.large.defer((this.#place = { sizeBytes: 0, onGranted: () => this.#send() }))
  }

  #refuse(status: Status): void {
    this.#call?.cancel()
    this.#settle()?.onFailure(status)
  }

  /** Marks the call as finished, and frees its reservations. Returns the listener to notify, the first time only. */
  #settle(): OutcomeListener | undefined {
    const outcome = this.#outcome
    if (outcome === undefined) return undefined
    this.#outcome = undefined
    this.#context.calls--
    this.#context.callBytes -= this.#request.length
    this.#giveBack()
    return outcome
  }

  #giveBack(): void {
    if (this.#reservation !== undefined) this.#context.large.remove(this.#reservation)
    if (this.#advance !== undefined) this.#context.large.remove(this.#advance)
    if (this.#place !== undefined) this.#context.large.remove(this.#place)
    this.#reservation = this.#advance = this.#place = undefined
  }
}
