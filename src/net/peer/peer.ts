// Our side of the link to one other quorate member: its two lanes for Raft messages, its queries, routes and health.

import type { Socket } from 'node:net'
import { type MemberId, hexId } from '../../base/index.ts'
import type { LinkProbe } from '../../env/index.ts'
import type { quoratepeer, raftpb } from '../../proto/index.ts'
import type { NetworkHooks, PeerContext, Route } from './context.ts'
import type { DialFailure } from '../grpc/dial-failure.ts'
import { TunnelFallback } from './fallback.ts'
import { PeerCode, areUrls } from './handshake.ts'
import { identify } from './identify.ts'
import { APPEND_LANE, CONTROL_LANE, Lane, type LaneOwner } from './lane.ts'
import { PEER_LIMITS } from './limits.ts'
import { LinkHealth, UNHEALTHY_LOG_INTERVAL_MS } from './link-health.ts'
import { isForAppendLane, isProposal } from './messages.ts'
import type { PeerOrigin, LinkReport } from './options.ts'
import { PeerLiveness } from './peer-liveness.ts'
import { QueryLane } from './queries.ts'
import { Routes, type RoutesOwner } from './routes.ts'
import type { AcceptedControlLane } from './tunnel.ts'

/** Logged for a member that we reach, but that neither dials us nor asks for a callback. */
const UNHEARD = 'the remote member does not reach this one: check --initial-advertise-peer-urls'

/** Placeholder URL for the `:authority` of calls that run through a callback. It is never dialled. */
const CALLBACK_URL = 'http://callback:0'

export class Peer implements LaneOwner, RoutesOwner {
  readonly id: MemberId
  #urls: readonly string[]
  /** Set if the peer is not in our member list, and is known only from its handshake. */
  isStranger: boolean
  /** Origin of the member's data, if it differed from ours at the last handshake. */
  otherOrigin: PeerOrigin | undefined
  readonly queries: QueryLane
  readonly liveness: PeerLiveness
  readonly #context: PeerContext
  readonly #hooks: NetworkHooks
  readonly #control: Lane
  readonly #append: Lane
  readonly #health: LinkHealth
  readonly #routes: Routes
  readonly #fallback: TunnelFallback
  /** Time since which the member has refused us because another process has our ID. */
  #duplicateSinceMs: number | undefined
  /** Set while the member speaks etcd's protocol, so that our lanes to it are not dialled. */
  #isResting = false
  /** Set while the member is refused because its release is too old. */
  #isOlder = false
  #probedMs: number

  constructor(context: PeerContext, hooks: NetworkHooks, id: MemberId, urls: readonly string[], isStranger: boolean) {
    this.#context = context
    this.#hooks = hooks
    this.id = id
    this.#urls = urls
    this.#routes = new Routes(this, urls)
    this.#fallback = new TunnelFallback(context, (route) => {
      if (route === this.#control.route) this.onDetour()
    })
    this.isStranger = isStranger
    this.#control = new Lane(context, hooks, this, CONTROL_LANE)
    this.#append = new Lane(context, hooks, this, APPEND_LANE)
    this.queries = new QueryLane(context, id, () => this.routes)
    this.liveness = new PeerLiveness(id, hooks)
    this.#health = new LinkHealth(context, id)
    this.#probedMs = context.nowMs()
  }

  get activeSinceMs(): number | undefined {
    return this.#health.activeSinceMs
  }

  get urls(): readonly string[] {
    return this.#urls
  }

  set urls(urls: readonly string[]) {
    this.#urls = urls
    this.#routes.setUrls(urls)
  }

  get routes(): readonly Route[] {
    return this.#routes.current
  }

  /** Incarnation ID of the process that we are connected to at a listed URL; 0 if there is none. */
  get listedIncarnation(): bigint {
    return this.#control.isOpen && this.#control.route?.isDetour === false ? this.#control.incarnationId : 0n
  }

  get report(): LinkReport {
    const hello = this.#hooks.controlOf(this.id)?.hello
    const { detour, failure, cause } = this.#routes
    const isActive = this.activeSinceMs !== undefined
    return {
      id: this.id,
      isEtcd: false,
      works: isActive && hello !== undefined,
      dialError: failure || (isActive ? '' : this.#control.failure.text),
      dialCause: failure !== '' || isActive ? cause : this.#control.failure.cause,
      detour: isActive && detour !== undefined ? nameOf(detour) : '',
      dialedAt: hello === undefined || (hello.isDetour && hello.dialedUrl === '') ? undefined : hello.dialedUrl,
      isDuplicate: this.#duplicateSinceMs !== undefined || this.#context.isCopy,
      ...(this.otherOrigin && { otherOrigin: this.otherOrigin }),
      ...(this.#isOlder && { isOlder: true }),
    }
  }

  /** Returns the route for a snapshot: one that works, or the first one to try. An older release gets none. */
  get snapshotRoute(): Route | undefined {
    if (this.#control.isOpen) return this.#control.route
    return this.#isOlder ? undefined : this.routes[0]
  }

  /** Called when we have accepted a stream of the member. */
  onHeard(hello: quoratepeer.Hello): void {
    this.#isOlder = false
    this.liveness.onMet(hello)
    this.start()
  }

  /** Sends nothing more to the member, whose release is too old, until a handshake shows a newer one. */
  refuseOlder(): void {
    this.#isOlder = true
    for (const lane of [this.#control, this.#append]) if (lane.isOpen) lane.refuseOlder()
  }

  /** Dials; lanes that wait for a retry dial at once. */
  start(): void {
    if (!this.#isResting) this.#control.start()
  }

  stop(): void {
    this.#hangUp()
    this.queries.stop()
    this.#context.options.logger.info('stopped remote peer', { 'remote-peer-id': hexId(this.id) })
  }

  /** Suspends the lanes while the member speaks etcd's protocol (`isResting`), or dials them again. */
  rest(isResting: boolean): void {
    if (isResting === this.#isResting) return
    this.#isResting = isResting
    if (isResting) this.#hangUp()
    else this.start()
  }

  #hangUp(): void {
    this.#control.stop()
    this.#append.stop()
    this.#routes.reset()
    this.#duplicateSinceMs = undefined
    this.#isOlder = false
    this.#health.deactivate(undefined)
  }

  send(message: raftpb.Message): void {
    // The append lane normally starts after the control lane. Start it now, or a proposal for a leader that has reached
    // us first would be dropped.
    if (isProposal(message.type) && this.#append.isStopped) this.#append.start()
    ;(isForAppendLane(message.type) ? this.#append : this.#control).push(message)
  }

  /** Announces a traced request on the lane of proposals and entries. */
  tell(traced: quoratepeer.TracedRequest): void {
    this.#append.tell(traced)
  }

  sendProbe(probe: LinkProbe): void {
    this.#control.sendProbe(probe)
  }

  flush(): void {
    this.#control.flush()
    this.#append.flush()
  }

  check(nowMs: number, pausedMs: number): void {
    this.#control.check(nowMs, pausedMs)
    this.#append.check(nowMs, pausedMs)
    this.queries.check(nowMs, pausedMs)
    this.#routes.check(nowMs)
    if (this.#isResting || nowMs - this.#probedMs < UNHEALTHY_LOG_INTERVAL_MS) return
    this.#probedMs = nowMs
    const isOld = nowMs - (this.activeSinceMs ?? nowMs) >= UNHEALTHY_LOG_INTERVAL_MS
    const { failure } = this.#routes
    // If a proxy may have dropped the gRPC dial, log the route's failure, which has both that error and the tunnel's.
    const last = (this.#control.wasUncarried && failure) || this.#control.failure.text
    if (!this.#control.isOpen) this.#health.reportUnhealthy(this.urls, last)
    else if (failure !== '') this.#health.reportUnhealthy(this.urls, failure)
    else if (!this.#hooks.hears(this.id) && isOld) this.#health.reportUnhealthy(this.urls, UNHEARD)
  }

  // ---- called by the routes

  otherUrls(): readonly string[] {
    const advertised = this.#detourOffer()?.hello.peerUrls ?? []
    return [...(areUrls(advertised) ? advertised : []), ...(this.#context.options.otherUrlsOf?.(this.id) ?? [])]
  }

  callback(): Route | undefined {
    const offer = () => {
      const control = this.#detourOffer()
      return control?.hello.callsBack === true ? control : undefined
    }
    const connect = (): Socket => {
      const control = offer()
      if (control === undefined) throw new Error('the member has stopped dialling this one')
      return control.connect()
    }
    return offer() === undefined ? undefined : { url: CALLBACK_URL, isDetour: true, connect }
  }

  /** Returns the member's control lane to us, if the detours in its hello count. */
  #detourOffer(): AcceptedControlLane | undefined {
    return this.#context.options.mustShowUrls?.(this.id) === true ? undefined : this.#hooks.controlOf(this.id)
  }

  async probe(url: string): Promise<string | undefined> {
    const response = await identify(this.#context, url)
    if (typeof response === 'string') return response
    if (response.clusterId !== this.#context.options.clusterId) return 'cluster ID mismatch'
    return response.memberId === this.id ? undefined : `member ${hexId(response.memberId)} responds at ${url}`
  }

  onDetour(): void {
    this.#control.reroute()
    this.#append.reroute()
    this.queries.reroute()
  }

  // ---- called by the lanes

  onOpen(lane: Lane): void {
    if (lane !== this.#control) return
    this.otherOrigin = undefined
    this.#isOlder = false
    this.#health.activate()
    const route = lane.route!
    void this.#fallback.onOpen(route)
    if (lane.isOverHttp1) {
      const message =
        route.tunnelCause === undefined
          ? 'the peer URL of a member speaks only HTTP/1.1; using a slower tunnel'
          : 'the peer URL of a member does not carry gRPC; using a slower tunnel'
      const fields = { 'remote-peer-id': hexId(this.id), 'remote-peer-url': route.url, error: route.tunnelCause }
      this.#context.options.logger.info(message, fields)
    }
    if (route.isDetour) {
      this.#context.options.logger.warn('cannot dial the peer URLs of a member; took a detour', {
        'remote-peer-id': hexId(this.id),
        'remote-peer-urls': this.urls,
        detour: nameOf(route),
        error: this.#routes.failure,
      })
    } else if (lane.incarnationId !== 0n) this.#hooks.onListed(this.id, lane.incarnationId)
    // Dial the append lane only now, so that a member that is down costs one dial at a time instead of two.
    this.#append.start()
  }

  onResponded(lane: Lane, route: Route, ack: quoratepeer.HelloAck): void {
    if (lane !== this.#control) return
    this.liveness.onMet(ack)
    this.#routes.onResponded(route)
    const nowMs = this.#context.nowMs()
    this.#duplicateSinceMs = ack.code === PeerCode.DUPLICATE_INCARNATION ? (this.#duplicateSinceMs ?? nowMs) : undefined
    // After a restart we look like a duplicate until our old streams time out. A longer refusal means that a second
    // process is running with our member ID.
    if (nowMs - (this.#duplicateSinceMs ?? nowMs) > 2 * this.#context.readTimeoutMs) this.#hooks.onCopy()
  }

  onFailed(lane: Lane, route: Route, failure: DialFailure, hasResponded: boolean): void {
    if (lane !== this.#control) return
    if (!hasResponded) this.liveness.onDialFailed(lane.wasSilent)
    // The link may still count as active, because a change of route redials without deactivating it.
    this.#health.deactivate(failure)
    if (!hasResponded) {
      this.#duplicateSinceMs = undefined
      if (this.#fallback.onFailed(route, failure.text, lane.wasUncarried)) return this.queries.reroute()
    }
    if (!hasResponded || route.isDetour) this.#routes.onFailed(route, failure)
  }

  onBroken(lane: Lane, failure: DialFailure): void {
    if (lane !== this.#control) return
    const { options } = this.#context
    const openMs = this.#context.nowMs() - (this.activeSinceMs ?? Infinity)
    this.#health.deactivate(failure)
    // For fast failover, redial at once: a refused dial shows that the process has ended. A lane that broke right after
    // opening waits as usual, to avoid a busy loop.
    if (options.failsOverFast === true && openMs >= PEER_LIMITS.redialMs) this.start()
  }

  onRoundTrip(seconds: number, driftMs: number): void {
    this.#health.onRoundTrip(seconds, driftMs)
  }
}

const nameOf = ({ url, connect }: Route): string => (connect === undefined ? url : 'callback')
