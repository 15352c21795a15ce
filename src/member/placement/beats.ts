// The exchange of beats between voters. It measures their links, and tells each one the others' views. It runs only
// while some member has trouble: that one urges the voters that it reaches, and they urge theirs.

import type { MemberId } from '../../base/index.js'
import type { Beat } from '../../env/index.js'
import { type GaugeTicks, LinkGauge, type LinkGrade } from './link-gauge.js'

/** Links that an urge travels. */
const URGE_MAX = 2
/** Multiples of `GaugeTicks.down` for which an urge lasts, and for which a beat describes its sender. */
const URGE_DOWNS = 3
const FRESH_DOWNS = 2

export type View = Omit<Beat, 'seq' | 'echo' | 'urge' | 'cleanIds'>

export class Beats {
  readonly #limits: GaugeTicks
  #tick = 0
  /** Last tick at which this member sends beats, by their urge. */
  readonly #untilTicks = new Array<number>(URGE_MAX + 1).fill(0)
  #gauges = new Map<MemberId, LinkGauge>()
  /** Bound: one for each voter. */
  readonly #heard = new Map<MemberId, { readonly beat: Beat; readonly tick: number }>()

  constructor(limits: GaugeTicks) {
    this.#limits = limits
  }

  get isRunning(): boolean {
    return this.#gauges.size > 0
  }

  /** This member has trouble. Beats run until its stalls are forgotten. */
  want(): void {
    this.#untilTicks[URGE_MAX] = this.#tick + this.#limits.memory
  }

  gradeOf(id: MemberId): LinkGrade {
    return this.#gauges.get(id)?.grade ?? 'unsure'
  }

  /** Returns the last beat of a voter, unless it is old. */
  viewOf(id: MemberId): Beat | undefined {
    const heard = this.#heard.get(id)
    return heard !== undefined && this.#tick - heard.tick <= FRESH_DOWNS * this.#limits.down ? heard.beat : undefined
  }

  onBeat(from: MemberId, beat: Beat): void {
    this.#heard.set(from, { beat, tick: this.#tick })
    // A higher echo is meant for an earlier process.
    if (beat.echo <= this.#tick) this.#gauges.get(from)?.onEcho(beat.echo)
    if (beat.urge > 0) this.#untilTicks[Math.min(beat.urge, URGE_MAX) - 1] = this.#tick + URGE_DOWNS * this.#limits.down
  }

  /** `voters` are the others. */
  tick(voters: readonly MemberId[], hasPaused: boolean): void {
    const seq = this.#tick++
    if (this.#urge < 0 && !this.isRunning) return
    const measured = this.#urge < 0 ? [] : voters
    this.#gauges = new Map(measured.map((id) => [id, this.#gauges.get(id) ?? new LinkGauge(this.#limits, seq)]))
    for (const gauge of this.#gauges.values()) gauge.tick(hasPaused)
    for (const id of this.#heard.keys()) if (!voters.includes(id)) this.#heard.delete(id)
  }

  /** Returns the beats of this tick, with their receivers. */
  toSend(view: View): [MemberId, Beat][] {
    const ids = [...this.#gauges.keys()]
    const beat = {
      ...view,
      seq: this.#tick,
      urge: this.#urge,
      cleanIds: ids.filter((id) => this.gradeOf(id) === 'clean'),
    }
    return ids.map((id) => [id, { ...beat, echo: this.#heard.get(id)?.beat.seq ?? 0 }])
  }

  /** -1 while no beats are wanted. */
  get #urge(): number {
    return this.#untilTicks.findLastIndex((tick) => tick >= this.#tick)
  }
}
