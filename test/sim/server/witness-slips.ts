// One slip of the operator of a pair with a witness, or of its network, at a drawn moment. The rules:
//
//   lost write     no member serves without an acknowledged write, unless it was forced or restored
//   two clusters   a copy, a restore or a second cluster never serves beside the pair
//   outage         the pair, or the cluster that is meant to replace it, serves in the end
//   no remedy      a member that does not serve says why

import assert from 'node:assert/strict'
import { type SeededRandom, seededRandom } from '#support/base.ts'
import { WITNESS } from './bucket.ts'
import type { Machine } from './machine.ts'
import { restoreMember, saveSnapshot } from './slips.ts'
import { type Stage, play } from './stage.ts'

export const WITNESS_SLIPS = [
  'deaf leader',
  'second cluster',
  'trial restore',
  'restore',
  'reinstall',
  'reverted holder',
  'recent copy',
  'clones',
] as const

export interface WitnessSlipPlan {
  readonly slip: (typeof WITNESS_SLIPS)[number]
  /** Members of the new or restored cluster. */
  readonly count: number
  /** The member that is left alone, or reverted. */
  readonly role: 'leader' | 'follower'
  /** Whether one member serves alone while the second cluster starts. */
  readonly isAlone: boolean
  /** Whether the other member is frozen, instead of killed. */
  readonly freezes: boolean
  readonly roundTripMs: number
  /** Time before the slip, which shifts it against polls and renewals. */
  readonly idleMs: number
}

const drawPlan = (random: SeededRandom): WitnessSlipPlan => ({
  slip: random.pick(WITNESS_SLIPS),
  count: 1 + random.below(3),
  role: random.pick(['leader', 'follower'] as const),
  isAlone: random.chance(50),
  freezes: random.chance(50),
  roundTripMs: random.pick([4, 50, 300]),
  idleMs: random.below(random.pick([6000, 70_000])),
})

/** Longer than a record may go unwritten before another cluster takes it. */
const LONG_MS = 220_000

/** Resolves with the plan and its failures; without failures, with nothing. */
export async function playWitnessSlip(seed: number, fixed: Partial<WitnessSlipPlan> = {}): Promise<readonly string[]> {
  const plan = { ...drawPlan(seededRandom(seed)), ...fixed }
  const failures = await play((stage) => new WitnessSlip(stage, plan).run(), {}, seed)
  return failures.length === 0 ? [] : [JSON.stringify(plan), ...failures]
}

class WitnessSlip {
  readonly #stage: Stage
  readonly #plan: WitnessSlipPlan
  /** The member with the plan's role, and its partner. */
  #one!: Machine
  #other!: Machine

  constructor(stage: Stage, plan: WitnessSlipPlan) {
    this.#stage = stage
    this.#plan = plan
  }

  async run(): Promise<void> {
    const { slip, role, roundTripMs, idleMs } = this.#plan
    this.#stage.world.bucket.roundTripMs = roundTripMs
    const pair = await this.#stage.bootstrapOnce(2, 'new', WITNESS)
    await this.#protect(pair)
    await this.#stage.put(pair[0]!, 'k/before')
    await this.#sleep(idleMs)
    const leads = role === 'leader' || slip === 'deaf leader'
    ;[this.#one, this.#other] = pair.sort((a, b) => (b.ledTerm - a.ledTerm) * (leads ? 1 : -1)) as [Machine, Machine]
    if (slip === 'deaf leader') return this.#deafen()
    if (slip === 'second cluster' || slip === 'trial restore') return this.#startBeside()
    if (slip === 'restore' || slip === 'reinstall') return this.#replace()
    if (slip === 'reverted holder') return this.#revertHolder()
    return slip === 'recent copy' ? this.#startRecentCopy() : this.#startClones()
  }

  async #deafen(): Promise<void> {
    const { network, bucket, timeline } = this.#stage.world
    network.cut.add(`${this.#other.host}>${this.#one.host}`)
    bucket.deaf.add(this.#one.host)
    const startMs = timeline.nowMs
    await this.#stage.put(this.#other, 'k/alone')
    assert(timeline.nowMs - startMs < 10_000, `outage: the follower serves after ${timeline.nowMs - startMs} ms`)
  }

  async #startBeside(): Promise<void> {
    const [stage, one, other] = [this.#stage, this.#one, this.#other]
    const file = this.#plan.slip === 'trial restore' ? await saveSnapshot(stage, one) : undefined
    if (this.#plan.isAlone) await this.#leaveAlone(false)
    const { id } = stage.world.bucket.record!
    const second = await this.#startCluster(
      Array.from({ length: this.#plan.count }, () => stage.newMachine()),
      file,
    )
    await this.#sleep(LONG_MS)
    for (const { name, isServing, log } of second) {
      assert(!isServing, `two clusters: ${name} serves`)
      assert.match(log, /waiting.*give each cluster its own prefix/, 'no remedy')
    }
    assert.equal(stage.world.bucket.record!.id, id)
    for (const machine of [one, other]) machine.kill()
    await stage.serve(one)
    assert.equal(await stage.count(one, 'k/'), this.#plan.isAlone ? 2 : 1, 'lost write')
  }

  /** A reinstall has the pair's addresses and token, and so its cluster ID. */
  async #replace(): Promise<void> {
    const [stage, one, other] = [this.#stage, this.#one, this.#other]
    const file = this.#plan.slip === 'restore' ? await saveSnapshot(stage, one) : undefined
    for (const machine of [one, other]) machine[file === undefined ? 'wipe' : 'kill']()
    const machines = file ? Array.from({ length: this.#plan.count }, () => stage.newMachine()) : [one, other]
    await this.#startCluster(machines, file)
    await this.#sleep(90_000)
    assert(!machines.some(({ isServing }) => isServing), 'two clusters: the pair may only be restarting')
    await stage.serving(...machines)
    if (file !== undefined) {
      one.startOnce()
      await this.#servesNothing(one)
    }
    if (machines.length === 2) await this.#protect(machines)
  }

  async #revertHolder(): Promise<void> {
    const [stage, holder, stale] = [this.#stage, this.#one, this.#other]
    const { freezes } = this.#plan
    const copy = await holder.disks.copy()
    await this.#leaveAlone(freezes)
    holder.kill()
    const newer = holder.disks
    holder.disks = copy
    if (freezes) stale.process!.clock.resume()
    else stale.startOnce()
    holder.startOnce()
    await this.#servesNothing(holder, stale)
    assert.match(holder.log, /older than the witness records/, 'no remedy')
    holder.kill()
    holder.disks = newer
    await stage.serve(holder)
    assert.equal(await stage.count(stale, 'k/'), 2, 'lost write')
  }

  async #startRecentCopy(): Promise<void> {
    const [stage, one, other] = [this.#stage, this.#one, this.#other]
    const copy = await one.disks.copy()
    for (let i = 0; i < 8; i++) await Promise.all([stage.put(one, `k/${i}`), this.#sleep(1000)])
    for (const machine of [one, other]) machine.kill()
    one.disks = copy
    one.start()
    await this.#servesNothing(one)
    other.start()
    assert.equal(await stage.count(one, 'k/'), 9, 'lost write')
  }

  /** The clones reach each other and the bucket. */
  async #startClones(): Promise<void> {
    const [stage, real] = [this.#stage, [this.#one, this.#other]]
    const { network, bucket } = stage.world
    const clones = real.map(() => stage.newMachine())
    for (const [i, clone] of clones.entries()) {
      clone.disks = await real[i]!.disks.copy()
      for (const { host } of real) network.cut.add(`${host}>${clone.host}`).add(`${clone.host}>${host}`)
    }
    await this.#leaveAlone(false)
    const list = clones.map(({ peerUrl }, i) => `${real[i]!.name}=${peerUrl}`)
    for (const [i, clone] of clones.entries())
      clone.startOnce([
        `--name=${real[i]!.name}`,
        `--initial-cluster=${list.join()}`,
        '--initial-cluster-state=auto',
        WITNESS,
      ])
    await stage.until('the clones', () => clones.every(({ member }) => member !== undefined))
    await this.#servesNothing(...clones)
    assert.match(clones[0]!.log, /older than the witness records/, 'no remedy')
    assert.equal(bucket.record!.holder, this.#one.member!.id, 'lost write: the stale member could claim')
  }

  async #leaveAlone(freezes: boolean): Promise<void> {
    if (freezes) this.#other.process!.clock.hang()
    else this.#other.kill()
    await this.#stage.put(this.#one, 'k/alone')
  }

  async #startCluster(machines: Machine[], file: Uint8Array | undefined): Promise<Machine[]> {
    for (const machine of machines) {
      if (file !== undefined) await restoreMember(this.#stage, machine, file, 'restored', machines)
      machine.startOnce([...this.#stage.flags('new', machines), WITNESS])
    }
    return machines
  }

  async #servesNothing(...machines: Machine[]): Promise<void> {
    await this.#sleep(5000)
    const hasLeader = () => machines.some(({ ledTerm }) => ledTerm > 0)
    assert(!(await this.#stage.world.timeline.until(hasLeader, 15_000)), 'lost write, or two clusters: a member leads')
  }

  #protect(pair: readonly Machine[]): Promise<void> {
    return this.#stage.until('a protected pair', () =>
      pair.every(({ isServing, witness }) => isServing && witness?.state === 'protected'),
    )
  }

  #sleep(ms: number): Promise<void> {
    return this.#stage.world.timeline.sleep(ms)
  }
}
