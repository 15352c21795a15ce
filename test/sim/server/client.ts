// A client of the simulated cluster: gRPC over simulated sockets, without retries of its own.

import type { MethodDescriptor } from '#src/api/invoker/index.ts'
import { Code, type MemberCall, type Status } from '#src/env/index.ts'
import { PreparedField } from '#src/net/hpack/index.ts'
import { IoBatcher } from '#src/net/http2/index.ts'
import type { DialOptions } from '#src/net/grpc/dial.ts'
import { DialedChannel } from '#src/net/grpc/dialed-channel.ts'
import { RelayedCall } from '#src/net/peer/relayed-call.ts'
import { etcdserverpb, messageOf, mvccpb } from '#src/proto/index.ts'
import type { ProcessClock } from '../client/clock.ts'
import { type Machine, ROOT_PASSWORD } from './machine.ts'
import { CLIENT_HOST } from './network.ts'
import type { World } from './world.ts'

/** Largest message that gRPC clients accept by default. */
const MESSAGE_BYTES_MAX = 4 * 1024 * 1024
const GO_FIELDS = [new PreparedField('user-agent', 'grpc-go/1'), new PreparedField('client-api-version', '3.7')]
export const GAVE_UP: Status = { code: Code.canceled, message: 'the client gave up' }
/** Refusals that only a member in service gives. */
export const SERVED = /space exceeded|no memory|limit "/

/** A method with its service. */
export interface Rpc<Req, Res> {
  readonly path: string
  readonly method: MethodDescriptor<Req, Res>
}

/** Returns the methods of a generated service. */
export const rpcsOf = <Methods extends Record<string, { readonly name: string }>>(service: {
  name: string
  methods: Methods
}) =>
  Object.fromEntries(
    Object.entries(service.methods).map(([key, method]) => [key, { path: `/${service.name}/${method.name}`, method }]),
  ) as { [Key in keyof Methods]: { path: string; method: Methods[Key] } }

export const KV = rpcsOf(etcdserverpb.KVService)
export const LEASE = rpcsOf(etcdserverpb.LeaseService)
export const MAINTENANCE = rpcsOf(etcdserverpb.MaintenanceService)
export const CLUSTER = rpcsOf(etcdserverpb.ClusterService)
export const AUTH = rpcsOf(etcdserverpb.AuthService)

/** The response, or the text of the error. */
export type Outcome<Res> = Res | string

export interface CallOptions {
  /** Time after which the client cancels. */
  readonly patienceMs?: number
  /** Time for which it reads nothing. */
  readonly stallMs?: number
  /** It reads only for an instant, at this interval. */
  readonly sipMs?: number
  /** Ends its patience early. */
  readonly until?: Promise<void>
}

function joinsRevisions(message: unknown): boolean {
  if (!(message instanceof etcdserverpb.WatchResponse)) return false
  const revisionOf = (event: Uint8Array) => mvccpb.KeyValueCodec.decode(mvccpb.EventCodec.decode(event).kv!).modRevision
  return new Set(message.events.map(revisionOf)).size > 1
}

export class Client {
  readonly name: string
  /** Whether a call that takes half a minute, or times out, is a violation. */
  demandsAnswers = false
  /** Whether members take it for etcd's Go client, which they may redirect. */
  isGo = false
  readonly #world: World
  readonly #clock: ProcessClock
  readonly #dial: DialOptions
  readonly #channels = new Map<Machine, DialedChannel>()
  readonly #user: string
  #token: string | undefined

  /** All users have the password of root. */
  constructor(world: World, clock: ProcessClock, name: string, user = 'root') {
    this.name = name
    this.#user = user
    this.#world = world
    this.#clock = clock
    const sockets = world.network.socketsOf(CLIENT_HOST, clock)
    this.#dial = { clock, sockets, batcher: new IoBatcher(clock), windowBytes: 65_535 }
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#clock.after(ms, resolve))
  }

  /** Resolves with the first response. */
  async call<Req, Res>(
    to: Machine,
    rpc: Rpc<Req, Res>,
    request: Req,
    options: CallOptions = {},
  ): Promise<Outcome<Res>> {
    let response: Res | undefined
    const end = await this.stream(
      to,
      rpc,
      request,
      this.demandsAnswers ? { patienceMs: 30_000 } : options,
      (message) => {
        response = message
        return rpc.method.kind === 'unary'
      },
    )
    if (this.demandsAnswers && (end === GAVE_UP.message || /timed out/.test(end)))
      this.#world.violate('liveness', `${to.name} does not answer ${rpc.path} in a whole cluster: ${end}`)
    return response ?? end
  }

  /** Passes responses to `onMessage` until it returns false. Resolves with the reason of the end; empty for success. */
  async stream<Req, Res>(
    to: Machine,
    rpc: Rpc<Req, Res>,
    request: Req,
    options: CallOptions,
    onMessage: (message: Res, send: (request: Req) => void) => boolean,
  ): Promise<string> {
    if (this.#world.scenario.hasAuth && this.#token === undefined && rpc.path !== AUTH.authenticate.path) {
      const login = messageOf(etcdserverpb.AuthenticateRequest, { name: this.#user, password: ROOT_PASSWORD })
      const outcome = await this.call(to, AUTH.authenticate, login, options)
      if (typeof outcome === 'string') return `login: ${outcome}`
      this.#token = outcome.token
    }
    const { message } = await this.#exchange(to, rpc, request, options, onMessage)
    if (/invalid auth token|revision of auth store is old/.test(message)) this.forgetToken()
    if (message !== '') this.#world.onRefusal(message)
    return message
  }

  forgetToken(): void {
    this.#token = undefined
  }

  #exchange<Req, Res>(
    to: Machine,
    { path, method }: Rpc<Req, Res>,
    request: Req,
    { patienceMs = 10_000, stallMs, sipMs, until }: CallOptions,
    onMessage: (message: Res, send: (request: Req) => void) => boolean,
  ): Promise<Status> {
    const channel = this.#channelTo(to)
    const token = this.#token === undefined ? [] : [new PreparedField('token', this.#token)]
    return new Promise((resolve) => {
      let isOver = false
      const end = (status: Status): void => {
        isOver = true
        timer.cancel()
        resolve(status)
      }
      const reads = channel.connection?.reads
      const giveUp = (): void => {
        if (isOver) return
        call.cancel()
        // A connection that stays silent may lead to a host that has lost it.
        if (patienceMs >= 2000 && channel.connection?.reads === reads) {
          channel.cut()
          channel.onLost(GAVE_UP.message)
        }
        end(GAVE_UP)
      }
      const timer = this.#clock.after(patienceMs, giveUp)
      void until?.then(giveUp)
      const send = (next: Req): void => {
        if (!isOver) call.write(method.request.encode(next), method.kind !== 'bidi_stream')
      }
      const call: MemberCall = new RelayedCall(
        channel,
        [...channel.fieldsOf(path), ...token, ...(this.isGo ? GO_FIELDS : [])],
        Infinity,
        {
          onMessage: (frozen) => {
            const message = method.response.decode(Buffer.from(frozen), 0, frozen.length)
            if (frozen.length > MESSAGE_BYTES_MAX && joinsRevisions(message))
              this.#world.violate('watch size', `${to.name} sends several revisions in ${frozen.length} bytes`)
            if (onMessage(message, send)) return
            call.cancel()
            end({ code: Code.ok, message: '' })
          },
          onEnd: end,
        },
      )
      send(request)
      const sip = (): void => {
        if (isOver) return
        call.release()
        call.hold()
        this.#clock.after(sipMs!, sip)
      }
      if (sipMs !== undefined) sip()
      if (stallMs === undefined) return
      call.hold()
      this.#clock.after(stallMs, () => call.release())
    })
  }

  #channelTo(to: Machine): DialedChannel {
    let channel = this.#channels.get(to)
    if (channel?.isSpent !== false)
      this.#channels.set(to, (channel = new DialedChannel(`http://${to.host}:2379`, this.#dial, Infinity).open()))
    return channel
  }
}
