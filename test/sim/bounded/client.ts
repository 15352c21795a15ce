// Calls the services of a member as a transport does: it encodes small responses at once, and pulls large ones once in
// a turn. It counts the bytes and decodes nothing.
import { SourceReader } from '#src/api/invoker/index.ts'
import {
  ANONYMOUS,
  type Clock,
  type Codec,
  type Method,
  type Service,
  type Status,
  type StreamHandler,
} from '#src/env/index.ts'

const CALL = { metadata: { get: () => undefined }, peer: 'client', deadlineMs: undefined }

export interface OpenStream {
  /** Events of the watch responses that are not large. */
  events: number
  readonly handler: StreamHandler<unknown>
  /** Messages that have arrived whole, and their size. */
  messages: number
  sizeBytes: number
  /** Text of the status after the end; empty for success. */
  ended: string | undefined
}

export class SimClient {
  readonly #methods: ReadonlyMap<string, Method>
  readonly #clock: Clock

  constructor(services: readonly Service[], clock: Clock) {
    const own = services.filter(({ name }) => /^(etcdserverpb|quoratepb)\./.test(name))
    this.#methods = new Map(own.flatMap(({ methods }) => methods.map((method) => [method.name, method])))
    this.#clock = clock
  }

  /** Resolves with the size of the response. */
  call(name: string, request: unknown): Promise<number> {
    const method = this.#methods.get(name)
    if (method?.kind !== 'unary') throw new Error(`no method ${name}`)
    return new Promise((resolve, reject) => {
      const fail = ({ message }: Status): void => reject(new Error(`${name}: ${message}`))
      const respond = (message: unknown): void => resolve(this.#receive(method.response, message))
      method.handle(request, { ...CALL, canceled: false, respond, fail, onCancel: () => undefined }, ANONYMOUS)
    })
  }

  open(name: string): OpenStream {
    const method = this.#methods.get(name)
    if (method === undefined || method.kind === 'unary') throw new Error(`no stream ${name}`)
    let waiting = 0
    const send = (message: unknown): boolean => {
      waiting++
      const arrived = (sizeBytes: number): void => {
        stream.messages++
        stream.events += (message as { events?: unknown[] }).events?.length ?? 0
        stream.sizeBytes += sizeBytes
        if (--waiting === 0) this.#clock.soon(() => stream.handler.onDrain())
      }
      this.#receive(method.response, message).then(arrived, (error: Error) => (stream.ended = error.message))
      return waiting < 1000
    }
    const end = (): void => void (stream.ended ??= '')
    const fail = ({ message }: Status): void => void (stream.ended = message)
    const handler = method.open({ ...CALL, bufferedBytes: 0, send, end, fail }, ANONYMOUS)
    const stream: OpenStream = { handler, events: 0, messages: 0, sizeBytes: 0, ended: undefined }
    return stream
  }

  async #receive(codec: Codec<unknown>, message: unknown): Promise<number> {
    const source = codec.source?.(message)
    if (source === undefined) return codec.encode(message).length
    return new Promise((resolve, reject) => {
      const onPulled = (): void => {
        if (reader.readyBytes === source.sizeBytes) resolve(source.sizeBytes)
        else this.#clock.soon(() => reader.pull())
      }
      const reader = new SourceReader(source, { onPulled, onPullFailed: ({ message }) => reject(new Error(message)) })
      reader.pull()
    })
  }
}
