// The exchange of probes between voters. It measures their links, and tells each one the others' views. It runs only
// while some member has trouble: that one asks the voters that it reaches to send probes, and they ask theirs.

import type { MemberId } from '../../base/index.js'
import type { LinkProbe } from '../../env/index.js'
import { type GaugeTicks, LinkGauge, type LinkGrade } from './link-gauge.js'

/** Hops that a request for link probes travels from the member that has trouble. */
const HOP_LIMIT_MAX = 2
/**
 * Times in multiples of `GaugeTicks.down`: for how long a member sends probes after it was asked to, and for how long
 * `viewOf` returns a received probe.
 */
const ASKED_DOWNS = 3
const FRESH_DOWNS = 2

export type View = Omit<LinkProbe, 'seq' | 'echo' | 'hopLimit' | 'cleanIds'>

export class Probes {
  readonly #limits: GaugeTicks
  #tick = 0
  /** Last tick at which this member sends probes, for each hop limit. */
  readonly #untilTicks = new Array<number>(HOP_LIMIT_MAX + 1).fill(0)
  #gauges = new Map<MemberId, LinkGauge>()
  /** Bound: one for each voter. */
  readonly #heard = new Map<MemberId, { readonly probe: LinkProbe; readonly tick: number }>()

  constructor(limits: GaugeTicks) {
    this.#limits = limits
  }

  get isRunning(): boolean {
    return this.#gauges.size > 0
  }

  /** Called while this member has trouble. It then sends probes, and asks for them, for `GaugeTicks.memory` ticks. */
  want(): void {
    this.#untilTicks[HOP_LIMIT_MAX] = this.#tick + this.#limits.memory
  }

  gradeOf(id: MemberId): LinkGrade {
    return this.#gauges.get(id)?.grade ?? 'unsure'
  }

  /** Returns the last probe of a voter, unless it is old. */
  viewOf(id: MemberId): LinkProbe | undefined {
    const heard = this.#heard.get(id)
    return heard !== undefined && this.#tick - heard.tick <= FRESH_DOWNS * this.#limits.down ? heard.probe : undefined
  }

  onProbe(from: MemberId, probe: LinkProbe): void {
    this.#heard.set(from, { probe, tick: this.#tick })
    // An echo above the current tick answers a probe that this member sent before it restarted.
    if (probe.echo <= this.#tick) this.#gauges.get(from)?.onEcho(probe.echo)
    if (probe.hopLimit > 0)
      this.#untilTicks[Math.min(probe.hopLimit, HOP_LIMIT_MAX) - 1] = this.#tick + ASKED_DOWNS * this.#limits.down
  }

  /** `voters` are the others. */
  tick(voters: readonly MemberId[], hasPaused: boolean): void {
    const seq = this.#tick++
    if (this.#hopLimit() < 0 && !this.isRunning) return
    const measured = this.#hopLimit() < 0 ? [] : voters
    this.#gauges = new Map(measured.map((id) => [id, this.#gauges.get(id) ?? new LinkGauge(this.#limits, seq)]))
    for (const gauge of this.#gauges.values()) gauge.tick(hasPaused)
    for (const id of this.#heard.keys()) if (!voters.includes(id)) this.#heard.delete(id)
  }

  /** Returns the probes of this tick, with their receivers. */
  toSend(view: View): [MemberId, LinkProbe][] {
    const ids = [...this.#gauges.keys()]
    const probe = {
      ...view,
      seq: this.#tick,
      hopLimit: this.#hopLimit(),
      cleanIds: ids.filter((id) => this.gradeOf(id) === 'clean'),
    }
    return ids.map((id) => [id, { ...probe, echo: this.#heard.get(id)?.probe.seq ?? 0 }])
  }

  /** -1 while no probes are wanted. */
  #hopLimit(): number {
    return this.#untilTicks.findLastIndex((tick) => tick >= this.#tick)
  }
}
