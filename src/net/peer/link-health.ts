// Health of the link to one member: since when it is up, round trips and clock drift, with etcd's metrics and log
// lines.

import { type MemberId, formatMs, hexId } from '../../base/index.ts'
import type { PeerContext } from './context.ts'
import type { DialFailure } from '../grpc/dial-failure.ts'

/** Clock difference to another member above which a warning is logged, as in etcd. */
const DRIFT_MAX_MS = 1000
const COMPLAIN_AGAIN_MS = 30_000
/** Interval of warnings about a member that is not connected. */
export const UNHEALTHY_LOG_INTERVAL_MS = 5000

export class LinkHealth {
  readonly #context: PeerContext
  readonly #id: MemberId
  #activeSinceMs: number | undefined
  #complainedMs = Number.NEGATIVE_INFINITY
  #roundTripSeconds = 0

  constructor(context: PeerContext, id: MemberId) {
    this.#context = context
    this.#id = id
  }

  /** Time since which the link is up; undefined while it is down. */
  get activeSinceMs(): number | undefined {
    return this.#activeSinceMs
  }

  activate(): void {
    if (this.#activeSinceMs !== undefined) return
    const { options, metrics } = this.#context
    this.#activeSinceMs = this.#context.nowMs()
    metrics.of(this.#id).active.set(1)
    options.logger.info('peer became active', { 'peer-id': hexId(this.#id) })
  }

  /** Marks the link as down, and logs `failure`. Pass undefined if the link was closed on purpose. */
  deactivate(failure: DialFailure | undefined): void {
    if (this.#activeSinceMs === undefined) return
    this.#activeSinceMs = undefined
    const instruments = this.#context.metrics.of(this.#id)
    instruments.active.set(0)
    instruments.disconnected.inc()
    if (failure === undefined) return
    this.#context.options.logger.warn('peer became inactive (message send to peer failed)', {
      'peer-id': hexId(this.#id),
      error: failure.text,
      ...(failure.cause !== 'closing' && { event: 'peer-down' }),
    })
  }

  onRoundTrip(seconds: number, driftMs: number): void {
    const { options, metrics } = this.#context
    metrics.of(this.#id).roundTrip.observe(seconds)
    this.#roundTripSeconds = seconds
    const nowMs = this.#context.nowMs()
    if (Math.abs(driftMs) <= DRIFT_MAX_MS || nowMs - this.#complainedMs < COMPLAIN_AGAIN_MS) return
    this.#complainedMs = nowMs
    options.logger.warn('prober found high clock drift', {
      'round-tripper-name': 'ROUND_TRIPPER_RAFT_MESSAGE',
      'remote-peer-id': hexId(this.#id),
      'clock-drift': formatMs(driftMs),
      rtt: formatMs(seconds * 1000),
      event: 'clock-drift',
    })
  }

  /** Logs why the link to the member is unhealthy, so that operators can find the cause of a missing quorum. */
  reportUnhealthy(urls: readonly string[], error: string): void {
    this.#context.options.logger.warn('prober detected unhealthy status', {
      'round-tripper-name': 'ROUND_TRIPPER_RAFT_MESSAGE',
      'remote-peer-id': hexId(this.#id),
      'remote-peer-urls': urls,
      rtt: formatMs(this.#roundTripSeconds * 1000),
      error,
    })
  }
}
