// Calls services from code of the same process: an adapter around an `Invoker`, like the gRPC transport. The generated
// method descriptors determine the types of the messages.

import { type Clock, Code, type Codec, type Method, type Status } from '../../env/index.ts'
import { isUnary } from './endpoint.ts'
import type { Invoker } from './invoker.ts'
import { CallFailed, type LocalCallOptions } from './local-call.ts'
import { type LocalClientStream, LocalStream, type StreamReceiver } from './local-stream.ts'
import { LocalUnary } from './local-unary.ts'

interface ServiceName {
  readonly name: string
}

/** Method of a generated service. */
export interface MethodDescriptor<Req, Res, Kind extends Method['kind'] = Method['kind']> {
  readonly name: string
  readonly kind: Kind
  readonly request: Codec<Req>
  readonly response: Codec<Res>
}

export class LocalChannel {
  readonly #invoker: Invoker
  readonly #clock: Clock

  constructor(invoker: Invoker, clock: Clock) {
    this.#invoker = invoker
    this.#clock = clock
  }

  /**
   * Resolves with the response, which the caller owns. Takes ownership of `request`.
   * @throws CallFailed with any status other than OK
   */
  unary<Req, Res>(
    service: ServiceName,
    method: MethodDescriptor<Req, Res, 'unary'>,
    request: Req,
    options: LocalCallOptions,
  ): Promise<Res> {
    const endpoint = this.#invoker.find(`/${service.name}/${method.name}`)
    return new Promise((resolve, reject) => {
      if (endpoint === undefined || !isUnary(endpoint)) return reject(notServed(service, method))
      new LocalUnary(this.#invoker, endpoint, this.#clock, options, {
        // The cast is safe: the endpoint of `method` responds with `Res`.
        resolve: (response) => resolve(response as Res),
        reject,
      }).start(request)
    })
  }

  /**
   * Opens a stream; `receiver` gets its first event after this call has returned.
   * @throws CallFailed when no service implements `method`
   */
  stream<Req, Res>(
    service: ServiceName,
    method: MethodDescriptor<Req, Res, 'server_stream' | 'bidi_stream'>,
    receiver: StreamReceiver<Res>,
    options: LocalCallOptions,
  ): LocalClientStream<Req> {
    const endpoint = this.#invoker.find(`/${service.name}/${method.name}`)
    if (endpoint === undefined || isUnary(endpoint)) throw notServed(service, method)
    const stream = new LocalStream(this.#invoker, endpoint, this.#clock, options, {
      // The cast is safe: the endpoint of `method` sends `Res`.
      onMessage: (message) => receiver.onMessage(message as Res),
      onEnd: (status) => receiver.onEnd(status),
    })
    stream.open()
    return stream
  }

  /**
   * Iterates over the responses to one request. Leaving the loop cancels the stream. `onOpen` receives a function that
   * sends further requests.
   * @throws CallFailed unless the status is OK
   */
  async *messages<Req, Res>(
    service: ServiceName,
    method: MethodDescriptor<Req, Res, 'server_stream' | 'bidi_stream'>,
    request: Req,
    options: LocalCallOptions,
    onOpen?: (send: (request: Req) => void) => void,
  ): AsyncGenerator<Res, void, void> {
    const reader = new ResponseIterator<Res>()
    const stream = this.stream(service, method, reader, options)
    reader.begin(stream)
    try {
      stream.request(request)
      onOpen?.((more) => stream.request(more))
      for (let next = await reader.next(); next !== undefined; next = await reader.next()) yield next
    } finally {
      stream.cancel()
    }
  }
}

/** Reads a stream message by message, on demand. */
class ResponseIterator<Res> implements StreamReceiver<Res> {
  #stream: LocalClientStream<never> | undefined
  #resolve: ((message: Res | undefined) => void) | undefined
  #reject: ((failure: CallFailed) => void) | undefined

  /** Attaches the stream and pauses it until `next`. Call it once, before the stream has delivered anything. */
  begin(stream: LocalClientStream<never>): void {
    this.#stream = stream
    stream.pause()
  }

  /**
   * Returns the next message, or undefined after a successful end. Calls must not overlap.
   * @throws CallFailed
   */
  next(): Promise<Res | undefined> {
    return new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
      this.#stream?.resume()
    })
  }

  onMessage(message: Res): void {
    this.#stream?.pause()
    this.#resolve?.(message)
  }

  onEnd(status: Status): void {
    if (status.code === Code.ok) this.#resolve?.(undefined)
    else this.#reject?.(new CallFailed(status))
  }
}

const notServed = (service: ServiceName, method: { readonly name: string }): CallFailed =>
  new CallFailed({ code: Code.unimplemented, message: `unknown method ${method.name} for service ${service.name}` })
