// Simulated link from a client to a member. Each message has a fate of its own:
//
//   on time   arrives within milliseconds
//   delayed   arrives within seconds, often after its caller has given up
//   reset     is lost, and the call fails
//   stray     the call fails, and the request still arrives later, as from the buffer of a proxy
//   silent    is lost, and nobody is told; so are all later messages of its stream
//
// Canceling a unary call does not stop its request. The messages of a stream keep their order. A link with too many open
// streams takes no further call.

import type { SeededRandom } from '#support/base.ts'
import { CallFailed, type LocalCallOptions, type LocalClientStream } from '#src/api/invoker/index.ts'
import {
  EtcdError,
  type Link,
  type LinkOptions,
  type TypedMethod,
  NotSent,
  type ServiceName,
  etcdErrorFromCode,
} from '#src/client/index.ts'
import { type Caller, Code, type Codec } from '#src/env/index.ts'
import { etcdserverpb } from '#src/proto/index.ts'
import type { Timeline } from './clock.ts'
import { type Cluster, NAMES, type Node } from './cluster.ts'

/** Enough for the watch session and the renewals. */
const STREAMS_MAX = 4

type Fate = 'on time' | 'delayed' | 'reset' | 'stray' | 'silent'

export class Network {
  /** Percentage of the messages that are not on time. */
  faultPercent = 0
  /** Fates of the next messages, in place of random ones. */
  readonly planned: Fate[] = []
  /** Time that a response with events takes, during which its bytes keep arriving. */
  slowMs = 0
  /** Time at which the last delayed message arrives. */
  busyUntilMs = 0
  /** Streams that are open on a member, by method. */
  readonly streams = new Map<object, string>()
  readonly timeline: Timeline
  readonly cluster: Cluster
  readonly #random: SeededRandom

  constructor(timeline: Timeline, cluster: Cluster, random: SeededRandom) {
    this.timeline = timeline
    this.cluster = cluster
    this.#random = random
  }

  fate(): Fate {
    if (this.planned.length > 0) return this.planned.shift()!
    if (!this.#random.chance(this.faultPercent)) return 'on time'
    return this.#random.weighted([
      [8, 'delayed'],
      [8, 'reset'],
      [4, 'stray'],
      [1, 'silent'],
    ])
  }

  delayMs(fate: Fate): number {
    const random = this.#random
    if (fate !== 'delayed' && fate !== 'stray') return 1 + random.below(4)
    const delayMs = 20 + random.below(random.pick([300, 1500, 1500, 6000]))
    this.busyUntilMs = Math.max(this.busyUntilMs, this.timeline.nowMs + delayMs)
    return delayMs
  }
}

const reset = (): EtcdError => new EtcdError('UNAVAILABLE', 'connection reset')
const canceled = (): EtcdError => new EtcdError('CANCELLED', 'canceled by the client')

/** One direction of a call. */
class Lane {
  readonly #network: Network
  readonly #isReliable: boolean
  readonly #onReset: () => void
  #lastMs = 0
  #isDead = false

  constructor(network: Network, isReliable: boolean, onReset: () => void) {
    this.#network = network
    this.#isReliable = isReliable
    this.#onReset = onReset
  }

  send(arrive: () => void): void {
    if (this.#isDead) return
    const fate = this.#isReliable ? 'on time' : this.#network.fate()
    this.#isDead = fate !== 'on time' && fate !== 'delayed'
    if (fate === 'reset' || fate === 'stray')
      this.#network.timeline.after(this.#network.delayMs('reset'), this.#onReset)
    if (fate !== 'reset' && fate !== 'silent') this.follow(arrive, fate)
  }

  /** Delays the next message, and reports its bytes each second. */
  trickle(ms: number, onBytes: () => void): void {
    const { timeline } = this.#network
    this.#lastMs = Math.max(this.#lastMs, timeline.nowMs) + ms
    for (let leftMs = ms; leftMs > 0; leftMs -= 1000) timeline.after(this.#lastMs - leftMs - timeline.nowMs, onBytes)
  }

  /** Arrives after all earlier messages, even on a dead lane: a server notices the end of a connection. */
  follow(arrive: () => void, fate: Fate = 'on time'): void {
    const { timeline } = this.#network
    this.#lastMs = Math.max(this.#lastMs, timeline.nowMs + this.#network.delayMs(fate))
    timeline.after(this.#lastMs - timeline.nowMs, arrive)
  }
}

export class SimLink implements Link {
  readonly endpoint: string
  readonly #network: Network
  readonly #at: number
  readonly #caller: Caller | undefined
  #streams = 0

  /** A link with a `caller` is the operator's: it needs no login, and loses nothing. */
  constructor(network: Network, at: number, caller?: Caller) {
    this.endpoint = NAMES[at]!
    this.#network = network
    this.#at = at
    this.#caller = caller
  }

  async unary<Req, Res>(
    service: ServiceName,
    method: TypedMethod<Req, Res, 'unary'>,
    request: Req,
    options: LinkOptions,
  ): Promise<Res> {
    const { signal, timeoutMs = Infinity } = options
    const node = this.#connect(options)
    const sent = copy(method.request, request)
    let fail!: (error: EtcdError) => void
    const response = new Promise<Res>((resolve, reject) => {
      fail = reject
      const [up, down] = this.#lanes(() => reject(reset()))
      const serve = (): void =>
        void node.channel.unary(service, method, sent, this.#callOptions(options)).then(
          (answer) => down.send(() => resolve(answer)),
          (error: unknown) => {
            if (!(error instanceof CallFailed)) throw error
            down.send(() => reject(etcdErrorFromCode(error.status.code, error.status.message)))
          },
        )
      up.send(() => node.clock.run(serve))
    })
    const [onAbort, onBreak] = [(): void => fail(canceled()), (): void => fail(reset())]
    const timer = this.#network.timeline.after(timeoutMs, () => fail(new EtcdError('DEADLINE_EXCEEDED', 'too late')))
    signal?.addEventListener('abort', onAbort)
    node.calls.add(onBreak)
    try {
      return await response
    } finally {
      timer.cancel()
      signal?.removeEventListener('abort', onAbort)
      node.calls.delete(onBreak)
    }
  }

  async *stream<Req, Res>(
    service: ServiceName,
    method: TypedMethod<Req, Res, 'server_stream' | 'bidi_stream'>,
    request: Req,
    options: LinkOptions,
    onOpen?: (send: (request: Req) => void) => void,
  ): AsyncGenerator<Res, void, void> {
    const { streams } = this.#network
    const node = this.#connect(options)
    this.#streams++
    const inbox: Res[] = []
    const call: { end?: EtcdError | 'ok'; wake?: () => void; served?: LocalClientStream<Req> } = {}
    const end = (reason: EtcdError | 'ok'): void => {
      if (call.end !== undefined) return
      call.end = reason
      this.#streams--
      call.wake?.()
      up.follow(() =>
        node.clock.run(() => {
          call.served?.cancel()
          streams.delete(call)
          node.calls.delete(onBreak)
        }),
      )
    }
    const [up, down] = this.#lanes(() => end(reset()))
    const open = (): LocalClientStream<Req> => {
      streams.set(call, method.name)
      const onMessage = (message: Res): void => {
        const hasEvents = message instanceof etcdserverpb.WatchResponse && message.events.length > 0
        if (hasEvents) down.trickle(this.#network.slowMs, () => options.onBytes?.())
        down.send(() => {
          if (call.end === undefined) inbox.push(message)
          call.wake?.()
        })
      }
      const onEnd = ({ code, message }: { code: Code; message: string }): void =>
        down.send(() => end(code === Code.ok ? 'ok' : etcdErrorFromCode(code, message)))
      return node.channel.stream(service, method, { onMessage, onEnd }, this.#callOptions(options))
    }
    const send = (message: Req): void => {
      const sent = copy(method.request, message)
      if (call.end === undefined) up.send(() => node.clock.run(() => (call.served ??= open()).request(sent)))
    }
    const onAbort = (): void => end(canceled())
    const onBreak = (): void => {
      streams.delete(call)
      end(reset())
    }
    options.signal?.addEventListener('abort', onAbort)
    node.calls.add(onBreak)
    try {
      send(request)
      onOpen?.(send)
      for (;;) {
        if (inbox.length > 0) yield inbox.shift()!
        else if (call.end === 'ok') return
        else if (call.end !== undefined) throw call.end
        else await new Promise<void>((resolve) => (call.wake = resolve))
      }
    } finally {
      options.signal?.removeEventListener('abort', onAbort)
      onAbort()
    }
  }

  close(): void {}

  #connect({ signal }: LinkOptions): Node {
    signal?.throwIfAborted()
    const { nodes, isCutOff } = this.#network.cluster
    const node = isCutOff && this.#caller === undefined ? undefined : nodes[this.#at]
    if (node === undefined) throw new NotSent(`no connection to ${this.endpoint}`)
    if (this.#streams >= STREAMS_MAX) throw new NotSent(`too many streams to ${this.endpoint}`)
    return node
  }

  #lanes(onReset: () => void): readonly [Lane, Lane] {
    const isReliable = this.#caller !== undefined
    return [new Lane(this.#network, isReliable, onReset), new Lane(this.#network, isReliable, onReset)]
  }

  #callOptions({ headers }: LinkOptions): LocalCallOptions {
    const origin = { metadata: { get: (name: string) => headers[name] }, peer: 'client', deadlineMs: undefined }
    return { origin, caller: this.#caller }
  }
}

const copy = <T>(codec: Codec<T>, message: T): T => {
  const bytes = new Uint8Array(codec.encode(message))
  return codec.decode(bytes, 0, bytes.length)
}
