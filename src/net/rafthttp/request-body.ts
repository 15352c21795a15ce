// Reads the body of an incoming request piece by piece, with a timeout.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { PeerContext } from '../peer/context.ts'

export class RequestBody {
  readonly #context: PeerContext
  readonly #request: IncomingMessage
  readonly #limitMs: number
  readonly #chunks: AsyncIterator<Uint8Array, undefined>
  #isWaiting = false

  /** `next` fails if no bytes arrive for `limitMs`. */
  constructor(context: PeerContext, request: IncomingMessage, response: ServerResponse, limitMs: number) {
    this.#context = context
    this.#request = request
    this.#limitMs = limitMs
    this.#chunks = request[Symbol.asyncIterator]() as AsyncIterator<Uint8Array, undefined>
    // Once a response exists, Node.js does not notify the request of a disconnect, so `next` would keep waiting.
    response.once('close', () => {
      if (this.#isWaiting) request.destroy(new Error('unexpected EOF'))
    })
  }

  /**
   * Returns the next piece, or undefined at the end. The caller may stop reading early and still respond.
   * @throws Error when the connection breaks or stalls
   */
  async next(): Promise<Uint8Array | undefined> {
    const { clock } = this.#context.options
    const timer = clock.after(this.#limitMs, () => this.#request.destroy(new Error('i/o timeout')))
    this.#isWaiting = true
    try {
      return (await this.#chunks.next()).value
    } finally {
      this.#isWaiting = false
      timer.cancel()
    }
  }
}
