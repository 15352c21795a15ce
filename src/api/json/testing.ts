// Test support: a gateway on a port of its own, in front of services whose calls the test answers.

import type { IncomingMessage, ServerResponse } from 'node:http'
import { type Socket, connect, createServer } from 'node:net'
import { Invoker } from '../invoker/index.js'
import {
  type CancelCause,
  type Clock,
  Code,
  type Codec,
  type MessageSource,
  type StreamCall,
  type StreamHandler,
  type UnaryCall,
  streamMethod,
  unaryMethod,
} from '../../env/index.js'
import { etcdserverpb, v3lockpb } from '../../proto/index.js'
import { Gateway } from './gateway.js'

export interface PutAsked {
  readonly key: string
  readonly call: UnaryCall<etcdserverpb.PutResponse>
  readonly canceled: CancelCause[]
}

export interface WatchAsked {
  readonly call: StreamCall<etcdserverpb.WatchResponse | MessageSource>
  /** Keys of requested watches, and further events of the stream. */
  readonly heard: string[]
}

interface Closing {
  teardown(close: () => void): void
}

/** Parts of the shell that the test passes in. */
export interface Shell {
  readonly clock: Clock
  /** Creates a server for connections that were accepted elsewhere. */
  readonly serve: (listener: (request: IncomingMessage, response: ServerResponse) => void) => {
    accept(socket: Socket): void
  }
}

export const REQUEST_BYTES_MAX = 100_000

export class Site {
  readonly gateway: Gateway
  readonly puts: PutAsked[] = []
  readonly watches: WatchAsked[] = []
  readonly txns: UnaryCall<etcdserverpb.TxnResponse | MessageSource>[] = []
  readonly locks: UnaryCall<v3lockpb.LockResponse>[] = []
  readonly port: number
  /** Called for each request to a service. */
  onAsked: () => void = () => undefined

  private constructor(t: Closing, gateway: (site: Site) => Gateway, port: number, sockets: ReadonlySet<Socket>) {
    this.gateway = gateway(this)
    this.port = port
    t.teardown(() => {
      for (const socket of sockets) socket.destroy()
    })
  }

  static async open(t: Closing, { clock, serve }: Shell): Promise<Site> {
    const sockets = new Set<Socket>()
    const http = serve((request, response) => site.gateway.respond(request, response, request.url ?? ''))
    const server = createServer({ allowHalfOpen: true }, (socket) => {
      sockets.add(socket)
      http.accept(socket)
    })
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    t.teardown(() => void server.close())
    const address = server.address()
    const port = typeof address === 'object' && address !== null ? address.port : 0
    const site: Site = new Site(t, (opened) => gatewayOf(opened, clock), port, sockets)
    return site
  }

  /** Resolves once `isSo` returns true, which is checked after each request to a service. */
  async until(isSo: () => boolean): Promise<void> {
    while (!isSo()) await new Promise<void>((resolve) => (this.onAsked = resolve))
  }

  /** Connects a client that writes raw HTTP. */
  connect(): RawClient {
    return new RawClient(connect(this.port, '127.0.0.1'))
  }
}

/** Lets the test answer with a source in place of a message. */
const withSources = <T extends object>(codec: Codec<T>): Codec<T | MessageSource> => ({
  decode: (bytes, start, end) => codec.decode(bytes, start, end),
  encode: (message) => codec.encode(message as T),
  source: (message) => ('pull' in message ? message : undefined),
})

function gatewayOf(site: Site, clock: Clock): Gateway {
  const put = unaryMethod<etcdserverpb.PutRequest, etcdserverpb.PutResponse>({
    ...etcdserverpb.KVService.methods.put,
    handle: ({ key }, call) => {
      const canceled: CancelCause[] = []
      call.onCancel((cause) => {
        canceled.push(cause)
        site.onAsked()
      })
      site.puts.push({ key: Buffer.from(key).toString(), call, canceled })
      site.onAsked()
    },
  })
  const txn = unaryMethod({
    ...etcdserverpb.KVService.methods.txn,
    response: withSources(etcdserverpb.TxnResponseCodec),
    handle: (_request, call) => {
      site.txns.push(call)
      site.onAsked()
    },
  })
  const lock = unaryMethod<v3lockpb.LockRequest, v3lockpb.LockResponse>({
    ...v3lockpb.LockService.methods.lock,
    endless: true,
    handle: (_request, call) => {
      site.locks.push(call)
      site.onAsked()
    },
  })
  const watch = streamMethod<etcdserverpb.WatchRequest, etcdserverpb.WatchResponse | MessageSource>({
    ...etcdserverpb.WatchService.methods.watch,
    response: withSources(etcdserverpb.WatchResponseCodec),
    endless: true,
    open: (call) => {
      const heard: string[] = []
      const hear = (what: string): void => {
        heard.push(what)
        site.onAsked()
      }
      site.watches.push({ call, heard })
      const handler: StreamHandler<etcdserverpb.WatchRequest> = {
        onMessage: ({ createRequest }) => hear(Buffer.from(createRequest?.key ?? []).toString()),
        onHalfClose: () => hear('(half-closed)'),
        onCancel: (cause) => hear(`(${cause})`),
        onDrain: () => hear('(drained)'),
      }
      return handler
    },
  })
  const services = [
    { name: 'etcdserverpb.KV', methods: [put, txn] },
    { name: 'etcdserverpb.Watch', methods: [watch] },
    { name: 'v3lockpb.Lock', methods: [lock] },
  ]
  return new Gateway({
    invoker: new Invoker({ services, clock }),
    clock,
    receiveBytesMax: REQUEST_BYTES_MAX,
    stoppedStatus: { code: Code.unavailable, message: 'stopped' },
    peerOf: () => 'client:1',
  })
}

export class RawClient {
  readonly socket: Socket
  #text = ''
  #onText: () => void = () => undefined

  constructor(socket: Socket) {
    this.socket = socket
    socket.setNoDelay(true)
    socket.on('error', () => undefined)
    socket.on('data', (chunk: Buffer) => {
      this.#text += chunk.toString('latin1')
      this.#onText()
    })
    socket.on('close', () => this.#onText())
  }

  get text(): string {
    return this.#text
  }

  write(text: string): void {
    this.socket.write(text)
  }

  /** Sends a POST with the whole body. */
  post(path: string, body: string, ...headers: readonly string[]): void {
    this.write(headOf(path, [`Content-Length: ${Buffer.byteLength(body)}`, ...headers]) + body)
  }

  /** Resolves with the received text once it matches `wanted`. @throws when the connection ends before that. */
  async seen(wanted: RegExp): Promise<string> {
    while (!wanted.test(this.#text)) {
      if (this.socket.destroyed) throw new Error(`no ${wanted} in ${JSON.stringify(this.#text)}`)
      await new Promise<void>((resolve) => (this.#onText = resolve))
    }
    return this.#text
  }

  async closed(): Promise<string> {
    while (!this.socket.destroyed) await new Promise<void>((resolve) => (this.#onText = resolve))
    return this.#text
  }
}

export const headOf = (path: string, headers: readonly string[]): string =>
  [`POST ${path} HTTP/1.1`, 'Host: h', ...headers, '', ''].join('\r\n')
