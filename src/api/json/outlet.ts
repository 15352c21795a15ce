// Receiver of the response to one request.

import type { Status } from '../../env/index.js'

export interface Outlet {
  /** Bytes that the client's socket has not taken. */
  readonly queuedBytes: number
  /** Sends the beginning or the next part of a large text, whose last part goes to `answer` or `message`. False as there. */
  part(json: string): boolean
  /** Sends the response of a unary call, and ends. */
  answer(json: string): void
  /**
   * Sends one message of a stream, without its line end. False: the client reads no more for now; the owner is told
   * when it does.
   */
  message(json: string): boolean
  /** Ends the response with `json`, the text of `status`. Within a text in parts it closes the connection instead. */
  fail(status: Status, json: string): void
  /** Ends a stream successfully. */
  end(): void
}
