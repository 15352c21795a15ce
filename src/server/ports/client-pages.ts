// The one HTTP listener of the client ports, before and after the member is ready. Requests that need the member wait
// for it, as in etcd: some clients, such as Patroni 3, leave a member after a timeout, but not after an error.

import type { IncomingMessage, ServerResponse } from 'node:http'
import { type Respond, send } from '../../api/http/index.js'
import { Code, type Status } from '../../env/index.js'
import { errors } from '../../proto/index.js'

/** Requests that wait. Beyond this the oldest is refused: an unread body may hide that its client has left. */
export const HELD_MAX = 1024
const STARTING: Status = { code: Code.unavailable, message: 'the member is starting' }

export class ClientPages {
  readonly #held = new Map<ServerResponse, IncomingMessage>()
  #handler: Respond | undefined
  #isClosed = false

  readonly respond: Respond = (request, response) => (this.#handler ?? this.hold)(request, response)

  /** Leaves a request unread until the next call of `use`. It is dropped once its client is seen to leave. */
  readonly hold: Respond = (request, response) => {
    if (this.#isClosed) return void refuse(request, response, errors.stopped)
    this.#held.set(response, request)
    response.once('close', () => this.#held.delete(response))
    for (const [oldest, itsRequest] of this.#held) {
      if (this.#held.size <= HELD_MAX) break
      this.#held.delete(oldest)
      void refuse(itsRequest, oldest, STARTING)
    }
  }

  /** Passes the requests that wait to `handler`, in their order, and all later ones. */
  use(handler: Respond): void {
    this.#handler = handler
    for (const [response, request] of this.#take()) handler(request, response)
  }

  /** Refuses the requests that wait, which would delay the stop. Idempotent. */
  close(): void {
    this.#isClosed = true
    for (const [response, request] of this.#take()) void refuse(request, response, errors.stopped)
  }

  #take(): [ServerResponse, IncomingMessage][] {
    // The response to a pipelined request does not report the end of its connection.
    const held = [...this.#held].filter(([, { socket }]) => !socket.destroyed)
    this.#held.clear()
    return held
  }
}

/** Responds in the form of the gateway, whose code is loaded on demand. */
const refuse = ({ headers }: IncomingMessage, response: ServerResponse, status: Status): Promise<void> =>
  import('../../api/json/index.js').then(
    ({ errorFormFor, failureJson }) => {
      const body = failureJson(status, errorFormFor(headers['user-agent']))
      send(response, 503, { 'Content-Type': 'application/json' }, body)
    },
    () => void response.destroy(),
  )
