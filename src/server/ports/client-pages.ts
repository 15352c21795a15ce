// The one HTTP listener of the client ports, before and after the member is ready. Requests that need the member wait
// for it, as in etcd: some clients, such as Patroni 3, leave a member after a timeout, but not after an error.

import type { IncomingMessage, ServerResponse } from 'node:http'
import { type Respond, send, failRequest } from '../../api/http/index.js'
import { type Clock, Code, type Status } from '../../env/index.js'
import { errors } from '../../proto/index.js'

/** Requests that wait. Beyond this the oldest is refused: an unread body may hide that its client has left. */
export const HELD_MAX = 1024
/** Longest wait after which a request is still served if its client cannot be seen to leave. */
export const UNSEEN_MS_MAX = 30_000
const STARTING: Status = { code: Code.unavailable, message: 'the member is starting' }

interface Held {
  readonly request: IncomingMessage
  readonly sinceMs: number
}

export class ClientPages {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #held = new Map<ServerResponse, Held>()
  #handler: Respond | undefined
  #isClosed = false

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  readonly respond: Respond = (request, response) => (this.#handler ?? this.hold)(request, response)

  /** Leaves a request unread until the next call of `use`. It is dropped once its client is seen to leave. */
  readonly hold: Respond = (request, response) => {
    if (this.#isClosed) return void refuse(request, response, errors.stopped)
    this.#held.set(response, { request, sinceMs: this.#clock.monotonicMs() })
    response.once('close', () => this.#held.delete(response))
    for (const [oldest, held] of this.#held) {
      if (this.#held.size <= HELD_MAX) break
      this.#held.delete(oldest)
      void refuse(held.request, oldest, STARTING)
    }
  }

  /** Passes the requests that wait to `handler`, in their order, and all later ones. */
  use(handler: Respond): void {
    this.#handler = handler
    for (const [response, { request, sinceMs }] of this.#take()) {
      // Its connection is not being read, so its client may have given up long ago, and have written a newer value.
      const isPaused = !request.complete && request.readableLength >= request.readableHighWaterMark
      if (isPaused && this.#clock.monotonicMs() - sinceMs > UNSEEN_MS_MAX) void refuse(request, response, STARTING)
      else {
        try {
          handler(request, response)
        } catch (error) {
          failRequest(response)(error)
        }
      }
    }
  }

  /** Refuses the requests that wait, which would delay the stop. Idempotent. */
  close(): void {
    this.#isClosed = true
    for (const [response, { request }] of this.#take()) void refuse(request, response, errors.stopped)
  }

  #take(): [ServerResponse, Held][] {
    // The response to a pipelined request does not report the end of its connection.
    const held = [...this.#held].filter(([, { request }]) => !request.socket.destroyed)
    this.#held.clear()
    return held
  }
}

/** Responds in the form of the gateway, whose code is loaded on demand. */
const refuse = ({ headers }: IncomingMessage, response: ServerResponse, status: Status): Promise<void> =>
  import('../../api/json/index.js')
    .then(
      ({ errorFormFor, failureJson }) => {
        const body = failureJson(status, errorFormFor(headers['user-agent']))
        send(response, 503, { 'Content-Type': 'application/json' }, body)
      },
      () => void response.destroy(),
    )
    .catch(failRequest(response))
