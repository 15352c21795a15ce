// One trial of outages.ts: probes the members, and judges the times of their responses.

import { leaseId } from '#src/base/index.ts'
import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { Bystander } from './bystander.ts'
import { Client, LEASE, SERVED } from './client.ts'
import type { Link } from './faults.ts'
import { execute, get, put } from './kv.ts'
import { beginRenewal, judgeRenewal } from './leases.ts'
import type { LeaseRecord } from './ledger.ts'
import type { Machine } from './machine.ts'
import type { Operator } from './operator.ts'
import type { Outage } from './scenario.ts'
import { catchUpSlowly } from './slow-link.ts'
import type { World } from './world.ts'

export const ELECTION_MS = 1000
/** Latency of a call that meets no outage. */
export const NORMAL_MS = 100

interface Call {
  readonly to: Machine
  readonly kind: 'put' | 'read' | 'renewal'
  /** Since the fault began. */
  readonly startMs: number
  readonly tookMs: number
  readonly error: string | undefined
}

export class Trial {
  readonly world: World
  readonly leader: Machine
  readonly followers: readonly Machine[]
  /** Begins at the last follower, which most trials leave alone. */
  readonly bystander: Bystander
  /** Reason for which the promises do not hold of this trial. */
  excuse: string | undefined
  readonly #name: Outage
  readonly #term: number
  readonly #lease: LeaseRecord
  readonly #clients = new Map<Machine, Client>()

  constructor(world: World, name: Outage, leader: Machine, lease: LeaseRecord) {
    this.world = world
    this.leader = leader
    const followers = world.machines.filter((each) => each !== leader && !each.isReplica)
    this.followers = [...followers.splice(world.random.below(followers.length)), ...followers]
    this.bystander = new Bystander(world, new Client(world, world.ledger.clock, 'bystander'), this.followers.at(-1)!)
    this.#name = name
    this.#term = leader.ledTerm
    this.#lease = lease
  }

  get voters(): Machine[] {
    return [this.leader, ...this.followers]
  }

  /** Number of elections since the trial began. */
  get elections(): number {
    return Math.max(...this.voters.map(({ term }) => term)) - this.#term
  }

  /** Sends puts, reads and renewals to the members for `forMs`. */
  async probe(members: readonly Machine[], forMs: number, patienceMs = 5000): Promise<Call[]> {
    const { world } = this
    const { timeline } = world
    const [calls, beganMs] = [[] as Call[], timeline.nowMs]
    const renewal = messageOf(etcdserverpb.LeaseKeepAliveRequest, { id: leaseId(BigInt(this.#lease.id)) })
    const ask = async (client: Client, to: Machine, kind: Call['kind']): Promise<object | string> => {
      if (kind === 'renewal') {
        const begun = beginRenewal(world, this.#lease)
        const outcome = await client.call(to, LEASE.leaseKeepAlive, renewal, { patienceMs })
        judgeRenewal(world, to, begun, outcome)
        return outcome
      }
      const step = kind === 'put' ? put(world, 'k/probe') : get({ key: 'k/probe' })
      return execute(world, client, to, { steps: [step] }, { patienceMs })
    }
    const repeat = async (to: Machine, kind: Call['kind']): Promise<void> => {
      const client = this.#clients.get(to) ?? new Client(world, world.ledger.clock, `prober of ${to.name}`)
      client.isGo = world.scenario.redirects
      this.#clients.set(to, client)
      for (let startMs = 0; startMs < forMs; startMs = timeline.nowMs - beganMs) {
        const outcome = await ask(client, to, kind)
        const error = typeof outcome === 'string' && !SERVED.test(outcome) ? outcome : undefined
        calls.push({ to, kind, startMs, tookMs: timeline.nowMs - beganMs - startMs, error })
        await client.sleep(world.random.below(startMs < 300 ? 40 : startMs < 1500 ? 200 : 1000))
      }
    }
    await Promise.all(members.flatMap((to) => (['put', 'read', 'renewal'] as const).map((kind) => repeat(to, kind))))
    return calls
  }

  /** Connects, and logs in. A member that has restarted refuses the first call with an old token. */
  async connect(): Promise<void> {
    for (let i = 0; i < 2; i++) await this.probe(this.voters, 1)
  }

  /** Sends many calls at once, and resolves while they are in flight. */
  async burst(members: readonly Machine[]): Promise<{ calls: Promise<Call[]> }> {
    const { random, timeline } = this.world
    const calls = this.probe(
      members.flatMap((to) => Array<Machine>(1 + random.below(4)).fill(to)),
      Number.MIN_VALUE,
    )
    await timeline.sleep(random.fraction() * 5)
    return { calls }
  }

  /** Moves the bystander away from a member that is about to suffer. */
  spareBystander(victim: Machine): void {
    if (this.bystander.to === victim) this.bystander.move(this.followers.find((each) => each !== victim)!)
  }

  /** Kills a leader. */
  async crash(leader: Machine): Promise<void> {
    const { timeline, random } = this.world
    const others = this.voters.filter((each) => each !== leader)
    this.spareBystander(leader)
    const calls = this.probe(others, 600)
    await timeline.sleep(100 + random.below(100))
    const burst = await this.burst(others)
    leader.kill()
    this.expectService([...(await calls), ...(await burst.calls)], 0, 2 * NORMAL_MS)
  }

  /** Silences the leader, shortly or for long. Neither its absence nor its return may disturb its successor. */
  async silence(begin: () => () => void): Promise<void> {
    const { followers, world } = this
    const burst = await this.burst(followers)
    const end = begin()
    this.expectService([...(await this.probe(followers, 1500)), ...(await burst.calls)], 0, ELECTION_MS + 150)
    const { elections } = this
    const lastsMs = world.random.pick([0, 500, 12_000])
    world.timeline.after(lastsMs, end)
    this.expectService(await this.probe(followers, lastsMs + 1500), 0, NORMAL_MS)
    this.expectElections(elections)
  }

  async catchUp(op: Operator, how: 'new' | 'returning'): Promise<void> {
    // Its rules hold without fast failover too.
    this.excuse = (await catchUpSlowly(op, this.followers[0]!, how)) ? undefined : 'writes are refused'
  }

  /** Calls that begin at `fromMs` or later must succeed within `limitMs`; earlier ones may only run out of time. */
  expectService(calls: readonly Call[], fromMs: number, limitMs: number): void {
    const bad = calls.find(({ startMs, tookMs, error }) =>
      startMs >= fromMs ? error !== undefined || tookMs > limitMs : !/^$|gave up|timed out/.test(error ?? ''),
    )
    if (bad === undefined) return
    const outcome = `${Math.round(bad.tookMs)} ms${bad.error === undefined ? '' : `, and fails: ${bad.error}`}`
    this.fail('outage', `a ${bad.kind} at ${bad.to.name} after ${Math.round(bad.startMs)} ms takes ${outcome}`)
  }

  expectElections(most: number): void {
    if (this.elections > most) this.fail('leader changes', `${this.elections} elections, instead of at most ${most}`)
  }

  fail(rule: string, text: string): void {
    if (this.excuse === undefined) this.world.violate(rule, `${this.#name}: ${text}`)
  }

  linksOf(one: Machine): Link[] {
    return this.voters.filter((other) => other !== one).map((other) => [one, other])
  }

  /** Runs `work` while a fault lasts. */
  async during<T>(end: () => void, work: Promise<T>): Promise<T> {
    const result = await work
    end()
    return result
  }

  /** Lets processes stall again and again. */
  async throttle(victims: readonly Machine[], stallMs: number, runMs: number): Promise<void> {
    const { timeline } = this.world
    for (const endMs = timeline.nowMs + 8000; timeline.nowMs < endMs; await timeline.sleep(runMs)) {
      for (const { process } of victims) process?.clock.hang()
      await timeline.sleep(stallMs)
      for (const { process } of victims) process?.clock.resume()
    }
  }
}
