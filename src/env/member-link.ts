// Interface through which the gRPC proxy calls a member's client port. Messages pass through it still encoded.

import type { Status } from './status.ts'

/** Request metadata; immutable. A link caches the encoding of each such object, so callers should reuse it. */
export type CallHeaders = Readonly<Record<string, string>>

/** Receives the responses of one call. It is never called synchronously from a method of the call or its link. */
export interface ResponseListener {
  /** Receives a complete message. The bytes must not be modified, and may share a buffer with other messages. */
  onMessage(bytes: Uint8Array): void
  /**
   * Called when only the start of a message has arrived. To stream the message, return a function: it gets each piece
   * on arrival, and must not modify it. Return undefined to get the complete message through `onMessage` instead.
   */
  onBegun?(sizeBytes: number): ((piece: Uint8Array) => void) | undefined
  /** Called once at the end, unless the call was canceled. If `isSent` is false, the member never saw the call. */
  onEnd(status: Status, isSent: boolean): void
}

export interface MemberCall {
  /** Queues a message, which must not be modified afterwards. `isLast` closes the request side of the call. */
  write(bytes: Uint8Array, isLast: boolean): void
  /** Applies back-pressure until `release`: the member can send at most one more flow-control window. */
  hold(): void
  release(): void
  /** Enlarges the call's flow-control window. Has no effect while the call still waits for an HTTP/2 stream. */
  widen(addedBytes: number): void
  /** Cancels the call. Idempotent. */
  cancel(): void
}

export interface MemberLink {
  readonly endpoint: string
  /** Reason why the last connection failed or ended. */
  readonly failure: string
  /** Reports whether there is a connection, and starts one if there is none. */
  connect(): boolean
  /** Allowed only after `connect` has returned true. A message above `receiveBytesMax` ends the call. */
  call(path: string, headers: CallHeaders, receiveBytesMax: number, listener: ResponseListener): MemberCall
  /** Closes the connection once its open calls have ended. */
  close(): void
}
