// Link to a member in this process, without a socket.
//
// The embedding program has all permissions, even with authentication enabled: its calls count as the member's own.

import type { LocalChannel, LocalCallOptions } from '../../api/invoker/index.ts'
import { CallFailed } from '../../api/invoker/index.ts'
import {
  type Link,
  type LinkOptions,
  type TypedMethod,
  NotSent,
  type ServiceName,
  etcdErrorFromCode,
} from '../../client/index.ts'
import { MEMBER } from '../../env/index.ts'

export class LocalLink implements Link {
  readonly endpoint = 'this process'
  readonly #channel: () => LocalChannel | undefined

  /** `channel` returns undefined while the member is stopped. */
  constructor(channel: () => LocalChannel | undefined) {
    this.#channel = channel
  }

  /** Ignores `timeoutMs`, since the server limits the time of each request itself. */
  async unary<Req, Res>(
    service: ServiceName,
    method: TypedMethod<Req, Res, 'unary'>,
    request: Req,
    options: LinkOptions,
  ): Promise<Res> {
    try {
      return await this.#running().unary(service, method, request, callOptions(options))
    } catch (error) {
      throw toClientError(error)
    }
  }

  async *stream<Req, Res>(
    service: ServiceName,
    method: TypedMethod<Req, Res, 'server_stream' | 'bidi_stream'>,
    request: Req,
    options: LinkOptions,
    onOpen?: (send: (request: Req) => void) => void,
  ): AsyncGenerator<Res, void, void> {
    try {
      yield* this.#running().messages(service, method, request, callOptions(options), onOpen)
    } catch (error) {
      throw toClientError(error)
    }
  }

  close(): void {}

  #running(): LocalChannel {
    const channel = this.#channel()
    if (channel === undefined) throw new NotSent('the member is not running')
    return channel
  }
}

const callOptions = ({ headers, signal }: LinkOptions): LocalCallOptions => ({
  origin: { metadata: { get: (name) => headers[name] }, peer: 'process', deadlineMs: undefined },
  caller: MEMBER,
  signal,
})

const toClientError = (error: unknown): unknown =>
  error instanceof CallFailed ? etcdErrorFromCode(error.status.code, error.status.message) : error
