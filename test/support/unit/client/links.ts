// For tests: members behind links that respond, hang or refuse as the test says, on a clock that the test moves.

import { HandClock } from '../env.ts'
import { etcdserverpb } from '#src/proto/index.ts'
import { LinkedClient } from '#src/client/etcd-client.ts'
import {
  type Link,
  type LinkOptions,
  type TypedMethod,
  NotSent,
  type ServiceName,
  etcdErrorFromCode,
} from '#src/client/link/link.ts'
import { ServerChannel } from '#src/client/channel/channel.ts'

const CANCELED = 1

export class FakeMember implements Link {
  readonly endpoint: string
  readonly #clock: HandClock
  /** Time of a response, by method; `Infinity` hangs. */
  delayMs: (method: string) => number = () => 1
  isDown = false
  isClosed = false
  /** Ends a stream of renewals in place of a response. */
  refusalOf: (lease: bigint) => Error | undefined = () => undefined
  /** Methods of all calls, and of those that were canceled. */
  readonly calls: string[] = []
  readonly canceled: string[] = []
  /** Options of the last call of each method. */
  readonly options = new Map<string, LinkOptions>()
  openStreams = 0
  renewals = 0
  #leases = 0n
  ttl = 10

  constructor(endpoint: string, clock: HandClock) {
    this.endpoint = endpoint
    this.#clock = clock
  }

  count(method: string): number {
    return this.calls.filter((each) => each === method).length
  }

  hang(): void {
    this.delayMs = () => Infinity
  }

  async unary<Req, Res>(
    _service: ServiceName,
    method: TypedMethod<Req, Res, 'unary'>,
    request: Req,
    options: LinkOptions,
  ): Promise<Res> {
    this.#begin(method.name, options)
    await this.#delay(method.name, options.signal)
    const response = method.response.decode(new Uint8Array(), 0, 0)
    if (!(request instanceof etcdserverpb.LeaseGrantRequest)) return response
    this.ttl = request.ttl
    return Object.assign(response as Res & object, { id: ++this.#leases, ttl: request.ttl })
  }

  async *stream<Req, Res>(
    _service: ServiceName,
    method: TypedMethod<Req, Res, 'server_stream' | 'bidi_stream'>,
    request: Req,
    options: LinkOptions,
    onOpen?: (send: (request: Req) => void) => void,
  ): AsyncGenerator<Res, void, void> {
    this.#begin(method.name, options)
    const requests = [request]
    let wake = (): void => undefined
    const onAbort = (): void => {
      this.openStreams--
      wake()
    }
    this.openStreams++
    options.signal?.addEventListener('abort', onAbort)
    onOpen?.((more) => {
      requests.push(more)
      wake()
    })
    while (options.signal?.aborted !== true) {
      if (requests.length === 0) await new Promise<void>((resolve) => (wake = resolve))
      const batch = requests.splice(0)
      await this.#delay(method.name, options.signal)
      for (const each of batch) yield this.#respond(method, each)
    }
  }

  close(): void {
    this.isClosed = true
  }

  #begin(method: string, options: LinkOptions): void {
    this.calls.push(method)
    this.options.set(method, options)
    if (this.isDown) throw new NotSent(`${this.endpoint} is down`)
  }

  #respond<Req, Res>(method: TypedMethod<Req, Res>, request: Req): Res {
    const response = method.response.decode(new Uint8Array(), 0, 0)
    if (!(request instanceof etcdserverpb.LeaseKeepAliveRequest)) return response
    const refusal = this.refusalOf(request.id)
    if (refusal !== undefined) throw refusal
    this.renewals++
    return Object.assign(response as Res & object, { id: request.id, ttl: this.ttl })
  }

  #delay(method: string, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      const cancel = (): void => {
        timer.cancel()
        this.canceled.push(method)
        reject(etcdErrorFromCode(CANCELED, 'canceled'))
      }
      const timer = this.#clock.after(this.delayMs(method), () => {
        signal?.removeEventListener('abort', cancel)
        resolve()
      })
      if (signal?.aborted === true) cancel()
      else signal?.addEventListener('abort', cancel)
    })
  }
}

export interface FakeCluster {
  readonly clock: HandClock
  readonly members: readonly [FakeMember, FakeMember, FakeMember]
  readonly channel: ServerChannel
  readonly client: LinkedClient
  /** Moves the clock until the promise has settled. Returns its result and the time that it took. */
  readonly timed: <T>(promise: Promise<T>) => Promise<{ readonly result: T; readonly ms: number }>
}

/** The client knows the first `size` of three members. */
export const fakeCluster = (size = 3, endpoints = ['a', 'b', 'c'], prefersFirst = false): FakeCluster => {
  const clock = new HandClock()
  const member = (i: number): FakeMember => new FakeMember(endpoints[i] ?? '', clock)
  const members = [member(0), member(1), member(2)] as const
  const stayAwake = () => (): void => undefined
  const channel = new ServerChannel({
    links: members.slice(0, size),
    clock,
    timeoutMs: 30_000,
    stayAwake,
    prefersFirst,
  })
  const timed: FakeCluster['timed'] = async (promise) => {
    const startMs = clock.monotonicMs()
    let endMs: number | undefined
    const end = (): void => void (endMs = clock.monotonicMs())
    promise.then(end, end)
    for (let i = 0; endMs === undefined && i < 600; i++) await clock.advance(100)
    if (endMs === undefined) throw new Error('not within a minute')
    return { result: await promise, ms: endMs - startMs }
  }
  return { clock, members, channel, client: new LinkedClient(channel), timed }
}
