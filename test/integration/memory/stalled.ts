// Clients with a connection each, which stop reading within a large response.
import { once } from 'node:events'
import { type ClientRequest, type IncomingMessage, request } from 'node:http'
import { type ClientHttp2Session, connect } from 'node:http2'
import { encodeRequest } from '../../support/grpc-client.ts'
import { framed } from './crowd.ts'

export class Stalled {
  readonly #url: string
  readonly #sessions: ClientHttp2Session[] = []
  readonly #requests: ClientRequest[] = []
  /** Ends just before the end of a response's first block, all of which is still in memory. */
  #windowBytes = 130_000
  /** A byte a second keeps the member from resetting a stream, so a call that waits for its memory never ends. */
  readonly #timer = setInterval(() => {
    const initialWindowSize = ++this.#windowBytes
    for (const session of this.#sessions)
      if (!session.destroyed && !session.pendingSettingsAck) session.settings({ initialWindowSize })
  }, 1000)

  constructor(url: string) {
    this.#url = url
  }

  /** Watches a range with its previous values, and resolves when the watcher exists. */
  async watch(protocol: 'gRPC' | 'JSON', range: { key: string; range_end: string }): Promise<void> {
    const create = { create_request: { ...range, prev_kv: true } }
    if (protocol === 'JSON') {
      const sent = request(`${this.#url}/v3/watch`, { method: 'POST', agent: false }).on('error', ignore)
      this.#requests.push(sent.end(JSON.stringify(create)))
      const [response] = (await once(sent, 'response')) as [IncomingMessage]
      response.on('error', ignore)
      return
    }
    const session = connect(this.#url, { settings: { initialWindowSize: this.#windowBytes } }).on('error', ignore)
    this.#sessions.push(session)
    const path = '/etcdserverpb.Watch/Watch'
    const stream = session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' })
    stream.on('error', ignore).write(Buffer.concat(framed([encodeRequest('Watch/Watch', create)])))
    await once(stream, 'response')
  }

  close(): void {
    clearInterval(this.#timer)
    for (const each of [...this.#sessions, ...this.#requests]) each.destroy()
  }
}

const ignore = (): void => undefined
