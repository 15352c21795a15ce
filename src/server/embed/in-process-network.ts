// Links between the members of one process. Messages are delivered in the next turn, unless a test has cut the link.

import type { MemberId } from '../../base/index.ts'
import {
  type Clock,
  MEMBER,
  type PeerEndpoint,
  type PeerReceiver,
  PeerUnavailable,
  type QueryMethod,
  type Service,
  type UnaryCall,
} from '../../env/index.ts'
import type { quoratepeer, raftpb } from '../../proto/index.ts'
import type { ProcessPeers } from '../index.ts'
import type { PeerNetworkOptions, RaftNetwork } from '../../net/index.ts'

type OnTraced = PeerNetworkOptions['onTraced']

export class InProcessNetwork implements ProcessPeers {
  readonly #clock: Clock
  /** Endpoints of the running members. */
  readonly #endpoints = new Map<MemberId, HubEndpoint>()
  readonly #queries = new Map<MemberId, Service>()
  /** Members whose links are all cut. */
  readonly #isolated = new Set<MemberId>()
  readonly #onOpened: (openMembers: number) => void

  constructor(clock: Clock, onOpened: (openMembers: number) => void) {
    this.#clock = clock
    this.#onOpened = onOpened
  }

  connect(id: MemberId, onTraced?: OnTraced): RaftNetwork {
    return new HubEndpoint(this, this.#clock, id, onTraced)
  }

  answer(id: MemberId, queries: Service): void {
    this.#queries.set(id, queries)
  }

  isolate(id: MemberId): void {
    this.#isolated.add(id)
    this.#refresh()
  }

  rejoin(id: MemberId): void {
    this.#isolated.delete(id)
    this.#refresh()
  }

  rejoinAll(): void {
    this.#isolated.clear()
    this.#refresh()
  }

  opened(id: MemberId, endpoint: HubEndpoint): void {
    this.#endpoints.set(id, endpoint)
    this.#refresh()
    this.#onOpened(this.#endpoints.size)
  }

  closed(id: MemberId, endpoint: HubEndpoint): void {
    if (this.#endpoints.get(id) !== endpoint) return
    this.#endpoints.delete(id)
    this.#refresh()
  }

  /** Returns the endpoint of `to`, or undefined if it is closed or either member is isolated. */
  reach(from: MemberId, to: MemberId): HubEndpoint | undefined {
    return this.#isolated.has(from) || this.#isolated.has(to) || !this.#endpoints.has(from)
      ? undefined
      : this.#endpoints.get(to)
  }

  queryService(id: MemberId): Service | undefined {
    return this.#queries.get(id)
  }

  #refresh(): void {
    for (const endpoint of this.#endpoints.values()) endpoint.refresh()
  }
}

class HubEndpoint implements RaftNetwork {
  readonly services: readonly Service[] = []
  readonly onTraced: OnTraced
  readonly #network: InProcessNetwork
  readonly #clock: Clock
  readonly #id: MemberId
  readonly #activeSinceMs = new Map<MemberId, number>()
  #peers: readonly PeerEndpoint[] = []
  #receiver: PeerReceiver<raftpb.Message> | undefined
  /** Messages received in this turn. */
  #inbox: raftpb.Message[] = []

  constructor(network: InProcessNetwork, clock: Clock, id: MemberId, onTraced: OnTraced) {
    this.#network = network
    this.#clock = clock
    this.#id = id
    this.onTraced = onTraced
  }

  open(receiver: PeerReceiver<raftpb.Message>): void {
    this.#receiver = receiver
    this.#network.opened(this.#id, this)
  }

  send(messages: readonly raftpb.Message[]): void {
    for (const message of messages) {
      if (this.#peers.some(({ id }) => id === message.to)) this.#network.reach(this.#id, message.to)?.deliver(message)
    }
  }

  sendTraced(request: quoratepeer.TracedRequest): void {
    for (const { id } of this.#peers) if (id !== this.#id) this.#network.reach(this.#id, id)?.onTraced?.(request)
  }

  deliver(message: raftpb.Message): void {
    this.#inbox.push(message)
    if (this.#inbox.length > 1) return
    this.#clock.soon(() => {
      const messages = this.#inbox
      this.#inbox = []
      // Drop messages whose link was cut in the meantime.
      this.#receiver?.onMessages(messages.filter(({ from }) => this.#network.reach(from, this.#id) === this))
    })
  }

  setPeers(peers: readonly PeerEndpoint[]): void {
    this.#peers = peers
    this.refresh()
  }

  activeSinceMs(id: MemberId): number | undefined {
    return this.#activeSinceMs.get(id)
  }

  isEtcd(): boolean {
    return false
  }

  /** Updates which members are reachable. */
  refresh(): void {
    const up = new Set(this.#peers.map(({ id }) => id).filter((id) => this.#network.reach(this.#id, id) !== undefined))
    for (const id of this.#activeSinceMs.keys()) {
      if (up.has(id)) continue
      this.#activeSinceMs.delete(id)
      this.#receiver?.onUnreachable(id)
    }
    for (const id of up) if (!this.#activeSinceMs.has(id)) this.#activeSinceMs.set(id, this.#clock.monotonicMs())
  }

  async sendSnapshot(
    message: raftpb.Message,
    chunks: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<boolean> {
    const reach = (): HubEndpoint | undefined =>
      signal.aborted ? undefined : this.#network.reach(this.#id, message.to)
    const writer = await reach()
      ?.beginSnapshot(message)
      .catch(() => undefined)
    if (writer === undefined) {
      await chunks[Symbol.asyncIterator]().return?.()
      return false
    }
    try {
      for await (const chunk of chunks) {
        if (reach() === undefined) throw new PeerUnavailable('the link was cut')
        await writer.write(chunk)
        await this.#clock.yieldTurn()
      }
      await writer.finish()
      return true
    } catch {
      await writer.abort().catch(() => undefined)
      return false
    }
  }

  beginSnapshot(message: raftpb.Message): ReturnType<PeerReceiver<raftpb.Message>['beginSnapshot']> {
    return this.#receiver === undefined ? Promise.resolve(undefined) : this.#receiver.beginSnapshot(message)
  }

  async query<Req, Res>(to: MemberId, method: QueryMethod<Req, Res>, request: Req, timeoutMs: number): Promise<Res> {
    const service = this.#network.reach(this.#id, to) === undefined ? undefined : this.#network.queryService(to)
    const served = service?.methods.find(({ name }) => name === method.name)
    if (served?.kind !== 'unary') throw new PeerUnavailable(`member ${to.toString(16)} is unreachable`)
    const sent = method.request.encode(request)
    const response = await new Promise<unknown>((resolve, reject) => {
      const timer = this.#clock.after(timeoutMs, () => {
        call.canceled = true
        cancel?.('deadline')
        reject(new PeerUnavailable('no answer in time'))
      })
      let cancel: Parameters<UnaryCall<unknown>['onCancel']>[0] | undefined
      const call = {
        metadata: { get: () => undefined },
        peer: this.#id.toString(16),
        deadlineMs: undefined,
        canceled: false,
        respond: (message: unknown) => {
          timer.cancel()
          resolve(message)
        },
        fail: ({ message }: { message: string }) => {
          timer.cancel()
          reject(new PeerUnavailable(message))
        },
        onCancel: (listener: typeof cancel) => (cancel = listener),
      }
      served.handle(served.request.decode(sent, 0, sent.length), call, MEMBER)
    })
    const bytes = served.response.encode(response)
    return method.response.decode(bytes, 0, bytes.length)
  }

  async close(): Promise<void> {
    this.#network.closed(this.#id, this)
    this.#receiver = undefined
  }
}
