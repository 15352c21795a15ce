// Calls to the client port of a member, with encoded messages: the contract between the proxy and its transport.

import type { Status } from './status.js'

/** Metadata of a request; frozen. Links encode each object once, so callers reuse it. */
export type CallHeaders = Readonly<Record<string, string>>

/** Receives the responses of one call, never from within a method of the call or its link. */
export interface ResponseListener {
  /** Receives a whole message; frozen, and it may share memory with others. */
  onMessage(bytes: Uint8Array): void
  /**
   * Called when a message has begun that is still arriving. Returns the receiver of its frozen pieces, or undefined to
   * get it from `onMessage`.
   */
  onBegun?(sizeBytes: number): ((piece: Uint8Array) => void) | undefined
  /** Called once, unless the call was canceled. Without `isSent` the member has not seen the call. */
  onEnd(status: Status, isSent: boolean): void
}

export interface MemberCall {
  /** Queues a message, which is frozen. `isLast` ends the request. */
  write(bytes: Uint8Array, isLast: boolean): void
  /** Stops the member after one more flow-control window, until `release`. */
  hold(): void
  release(): void
  /** Adds to the flow-control window. It has no effect while the call waits for a stream. */
  widen(addedBytes: number): void
  /** Idempotent. */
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
  /** Closes the connection after the open calls. */
  close(): void
}
