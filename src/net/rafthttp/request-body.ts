// The body of a request to this member, piece by piece.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { PeerContext } from '../peer/context.js'

export class RequestBody {
  readonly #context: PeerContext
  readonly #request: IncomingMessage
  readonly #limitMs: number
  readonly #chunks: AsyncIterator<Uint8Array, undefined>
  #isWaiting = false

  /** `limitMs`: the longest time without any bytes. */
  constructor(context: PeerContext, request: IncomingMessage, response: ServerResponse, limitMs: number) {
    this.#context = context
    this.#request = request
    this.#limitMs = limitMs
    this.#chunks = request[Symbol.asyncIterator]() as AsyncIterator<Uint8Array, undefined>
    // Node.js does not tell a request whose connection ends in the middle of it, once there is a response.
    response.once('close', () => {
      if (this.#isWaiting) request.destroy(new Error('unexpected EOF'))
    })
  }

  /**
   * Returns undefined at the end. A request that is not read to its end still gets a response.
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
