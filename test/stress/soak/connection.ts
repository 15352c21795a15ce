// One client's connection, with the same calls over gRPC, JSON and websockets. Requests carry bytes as base64, which
// all three accept. JSON responses omit fields that have their default value.
import { on } from 'node:events'
import { Agent, request } from 'node:https'
import { createInterface } from 'node:readline'
import { status } from '@grpc/grpc-js'
import { WebSocket } from 'ws'
import { CallFailure, GrpcClient, type GrpcClientOptions } from '../../support/grpc-client.ts'
import { HANG_MS, waitFor, within } from '../../support/wait.ts'

const PATHS = {
  'Auth/Authenticate': 'auth/authenticate',
  'KV/Put': 'kv/put',
  'KV/Range': 'kv/range',
  'KV/DeleteRange': 'kv/deleterange',
  'Lease/LeaseGrant': 'lease/grant',
  'Lease/LeaseRevoke': 'lease/revoke',
  'Lease/LeaseKeepAlive': 'lease/keepalive',
  'Watch/Watch': 'watch',
  'v3lockpb.Lock/Lock': 'lock/lock',
  'v3lockpb.Lock/Unlock': 'lock/unlock',
} as const
export type Method = keyof typeof PATHS

export interface Route {
  /** Name of the process. */
  readonly name: string
  readonly protocol: 'grpc' | 'json' | 'websocket'
  readonly endpoint: string
  readonly tls: NonNullable<GrpcClientOptions['tls']>
}

export interface Duplex<T> {
  send(request: object): void
  /** @throws when the stream has ended, or hangs. */
  next(): Promise<T>
}

export interface Connection {
  /** @throws CallFailure */
  call<T>(method: Method, request: object, token: string): Promise<T>
  stream<T>(method: Method, token: string): Duplex<T>
  /** Also cuts the open calls. */
  close(): void
}

export const connect = (route: Route): Connection =>
  route.protocol === 'grpc' ? new GrpcConnection(route) : new JsonConnection(route)

export const base64 = (text: string): string => Buffer.from(text).toString('base64')

/** Repeats a call that a change of the leader or a stall of the machine has failed. */
export async function persist<T>(call: () => Promise<T>, onRepeat = (): void => undefined): Promise<T> {
  let last = ''
  const attempt = async (): Promise<{ value: T } | undefined> => {
    try {
      return { value: await call() }
    } catch (error) {
      if (!(error instanceof CallFailure && isPassing(error))) throw error
      last = error.message
      onRepeat()
      return undefined
    }
  }
  return (await waitFor('response', attempt, { detail: () => last })).value
}

/** The lock service reports the errors of its own calls with the code UNKNOWN. */
const isPassing = ({ code, details }: CallFailure): boolean =>
  code === status.UNAVAILABLE ||
  code === status.DEADLINE_EXCEEDED ||
  /proposal dropped|leader changed|no leader|timed out/.test(details)

/** Returns a handler of rejections that ignores the server's errors with this text. */
export const ignoring =
  (text: RegExp) =>
  (error: unknown): void => {
    if (!(error instanceof CallFailure && text.test(error.details))) throw error
  }

const metadataOf = (token: string): Record<string, string> => (token === '' ? {} : { authorization: token })

class GrpcConnection implements Connection {
  readonly #client: GrpcClient
  /** A closed client of grpc-js would finish these first. */
  readonly #open = new Set<{ cancel(): void }>()

  constructor({ endpoint, tls }: Route) {
    this.#client = new GrpcClient(endpoint, { tls, timeoutMs: HANG_MS })
  }

  call<T>(method: Method, request: object, token: string): Promise<T> {
    return this.#client.call(method, request, { metadata: metadataOf(token) })
  }

  stream<T>(method: Method, token: string): Duplex<T> {
    const stream = this.#client.stream<T>(method, { metadata: metadataOf(token) })
    this.#open.add(stream)
    return {
      send: (request) => {
        stream.send(request)
        if (method === 'v3lockpb.Lock/Lock') stream.halfClose()
      },
      next: async () => (await stream.next(HANG_MS)) ?? Promise.reject(new Error(`${method} ended`)),
    }
  }

  close(): void {
    for (const stream of this.#open) stream.cancel()
    this.#client.close()
  }
}

/** On a websocket route, single calls use HTTP as well, as in a browser. */
class JsonConnection implements Connection {
  readonly #route: Route
  readonly #agent: Agent
  readonly #websockets: WebSocket[] = []

  constructor(route: Route) {
    this.#route = route
    this.#agent = new Agent({ ...route.tls, keepAlive: true })
  }

  call<T>(method: Method, request: object, token: string): Promise<T> {
    const { outgoing, next } = this.#post<T>(method, token)
    outgoing.end(JSON.stringify(request))
    return next()
  }

  stream<T>(method: Method, token: string): Duplex<T> {
    const { protocol, endpoint, tls } = this.#route
    if (protocol === 'json') {
      const { outgoing, next } = this.#post<T>(method, token)
      return { send: (request) => void outgoing.write(`${JSON.stringify(request)}\n`), next }
    }
    const socket = new WebSocket(`wss://${endpoint}/v3/${PATHS[method]}`, ['Bearer', token], tls)
    this.#websockets.push(socket)
    socket.on('close', () => socket.emit('error', new Error(`${method} ended`)))
    const send = (request: object): void => {
      if (socket.readyState === socket.CONNECTING) socket.once('open', () => send(request))
      else socket.send(JSON.stringify(request))
    }
    return { send, next: readerOf<T>(socket, method) }
  }

  close(): void {
    for (const socket of this.#websockets) socket.terminate()
    this.#agent.destroy()
  }

  #post<T>(method: Method, token: string) {
    const url = `https://${this.#route.endpoint}/v3/${PATHS[method]}`
    const outgoing = request(url, { method: 'POST', agent: this.#agent, headers: metadataOf(token) }, (input) => {
      const onEnd = (): void => void outgoing.emit('error', new Error(`${method} ended`))
      createInterface({ input })
        .on('line', (line) => outgoing.emit('message', line))
        .on('error', onEnd)
        .on('close', onEnd)
    })
    return { outgoing, next: readerOf<T>(outgoing, method) }
  }
}

/** Returns a function that parses the next `message` event of `source`, or throws its first error. */
function readerOf<T>(source: NodeJS.EventEmitter, method: Method): () => Promise<T> {
  const messages = on(source, 'message')
  source.on('error', () => undefined)
  return async () => {
    const { value } = await within(method, HANG_MS, messages.next())
    const body = JSON.parse(String(value![0]))
    const { code, message } = typeof body.error === 'object' ? body.error : body
    if (code !== undefined) throw new CallFailure(code, message)
    return body.result ?? body
  }
}
