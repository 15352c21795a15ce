// Plays a plan of pressures.ts with a bystander at each member, and one on a connection of the crowd. Besides their rules:
//
//   placement    a leader whose disk has stalled gives way to a healthy quorum in time
//   adaptation   10 s after a change, members serve about as well as ones that were started under the new conditions
//
// A quorum or a member that returns gets 10 s. A leader with a slow disk must keep serving reads and renewals; a
// stalled one may hold up writes during the cooldown of transfers. A seed judges the adaptation to one of its changes.
// No pressure lasts for the two minutes after which a leader with a slow disk gives way. VERBOSE=1 prints the timeline.

import { etcdserverpb, messageOf } from '#src/proto/index.ts'
import { Bystander, CALL_MS, CHANGE_MS, KINDS, WRITES } from './bystander.ts'
import { type Client, KV, MAINTENANCE } from './client.ts'
import { prefix } from './kv.ts'
import { WATCH, bytes, bytesOf } from './ledger.ts'
import type { Machine } from './machine.ts'
import {
  type Conditions,
  LEAST_MEMORY_MIB,
  type Phase,
  type Plan,
  type SlowClients,
  type Writers,
  drawPlan,
} from './pressures.ts'
import { type Stage, play } from './stage.ts'

const { DeleteRangeRequest, MoveLeaderRequest, PutRequest, RangeRequest, WatchCreateRequest, WatchRequest } =
  etcdserverpb

const LOOK_MS = 100
/** Gives the bystanders beside a crowd enough calls to compare their shares. */
const CROWDED_GAP_MS = 150
/** A disk has capacity left at this multiple of the offered bytes: each goes to the log and to the store. */
const CAPACITY_FACTOR = 3
/** With the least memory the store's batches are so small that flushes bound the writes (limits.md, "Members"). */
const FLUSH_BYTES_IN_LEAST_MEMORY = 150_000
/** Times of docs/operating/failover.md. A transfer gets a second more, for its election. */
const TRANSFER_MS = 5000 + 1000
const COOLDOWN_MS = 10_000
/** "About as well": this share of the puts, and at most twice the median latency plus a margin. */
const THROUGHPUT_SHARE = 0.75
const LATENCY_MARGIN_MS = 250
/** The margin while slow disks still store what a larger crowd has left in memory (limits.md, "Overload"). */
const BACKLOG_MARGIN_MS = 2000

/** Service in the compared phase, once the members have had their time to adapt. */
interface Service {
  readonly leader: number
  readonly puts: number
  /** Median for each kind of call at each healthy member. A failed call counts with its timeout. */
  readonly latenciesMs: ReadonlyMap<string, number>
}

class Scene {
  readonly failures: string[] = []
  readonly #stage: Stage
  readonly #plan: Plan
  readonly #machines: Machine[]
  readonly #busy: Machine
  /** First connection of the crowd. */
  readonly #shared: Client
  readonly #stalls = new Map<Machine, () => void>()
  /** Times at which puts of the writers have succeeded. */
  readonly #putsMs: number[] = []
  readonly #overloads: { fromMs: number; toMs: number }[] = []
  #bystanders: Bystander[] = []
  #conditions: Conditions = {}
  #steady: Writers | undefined
  #watcherWaves = 0
  #transfers = 0
  #cooledMs = 0
  /** Time by which a leader with a stalled disk must have given way. */
  #transferDueMs = 0
  /** Members that have led since their disk has lacked capacity. */
  readonly #pacers = new Set<Machine>()

  constructor(stage: Stage, plan: Plan) {
    this.#stage = stage
    this.#plan = plan
    this.#machines = Array.from({ length: plan.members }, () => stage.newMachine())
    this.#busy = this.#machines[plan.busy]!
    this.#shared = stage.newClient('bystander in the crowd')
  }

  /** Starts the members on disks with the speed of `conditions`, and then the steady writers and the bystanders. */
  async open(conditions: Conditions, leader: number): Promise<void> {
    const stage = this.#stage
    const { world } = stage
    const has = (name: keyof Conditions) => this.#plan.phases.some((phase) => phase.conditions[name] !== undefined)
    this.#setSpeeds(conditions)
    for (const machine of this.#machines) machine.start(stage.flags('new'))
    await stage.serving(...this.#machines)
    for (const set of [
      ...(has('slowWatchers') ? ['watched0', 'watched1'] : []),
      ...(has('slowReaders') ? ['read'] : []),
    ])
      for (let i = 0; i < 3; i++) await stage.put(this.#busy, `${set}/${i}`, Buffer.alloc(1_000_000, 'w'))
    await world.timeline.sleep(6000)
    const targetId = this.#machines[leader]!.process!.server.memberId!
    await stage.call(world.leader!, MAINTENANCE.moveLeader, messageOf(MoveLeaderRequest, { targetId }))
    this.#bystanders = await Promise.all([
      ...this.#machines.map((to) =>
        stage.bystander(to, has('crowd') && to === this.#busy ? CROWDED_GAP_MS : undefined),
      ),
      ...(has('crowd') ? [new Bystander(world, this.#shared, this.#busy).start(CROWDED_GAP_MS)] : []),
    ])
    await world.timeline.sleep(3000)
    world.onMessage = (_, message) => {
      if (message.startsWith('handing over because'))
        this.#cooledMs = world.timeline.nowMs + COOLDOWN_MS * 2 ** this.#transfers++
    }
    // The first phase may stall the leader's disk, before any check has granted it time.
    this.#transferDueMs = world.timeline.nowMs + TRANSFER_MS
    this.#steady = this.#plan.steady
    void this.#write(this.#steady, [stage.newClient('steady writer')], () => this.#steady !== undefined)
  }

  async play({ conditions, forMs }: Phase): Promise<Service> {
    const { world } = this.#stage
    const { timeline } = world
    world.note('pressure', JSON.stringify(conditions))
    this.#change(conditions)
    const [fromMs, toMs] = [timeline.nowMs, timeline.nowMs + forMs]
    const healthy = this.#healthyQuorum()
    if (healthy.length === 0 && this.#stalls.size < this.#machines.length / 2) this.#overloads.push({ fromMs, toMs })
    let leader = 0
    for (; timeline.nowMs < toMs; await timeline.sleep(LOOK_MS)) {
      this.#excuse()
      this.#checkPlacement()
      if (timeline.nowMs <= fromMs + CHANGE_MS && world.leader) leader = this.#machines.indexOf(world.leader)
    }
    const service = { leader, ...this.#measure(healthy, fromMs + CHANGE_MS) }
    if (forMs > CHANGE_MS) world.note('pressure', `${service.puts} puts in the last ${forMs - CHANGE_MS} ms`)
    return service
  }

  #measure(healthy: readonly Machine[], sinceMs: number): Omit<Service, 'leader'> {
    const calls = this.#bystanders.flatMap((each) => each.calls).filter(({ endMs }) => endMs >= sinceMs)
    const latenciesMs = new Map<string, number>()
    for (const to of healthy)
      for (const kind of KINDS) {
        const times = calls
          .filter((call) => call.to === to && call.kind === kind)
          .map(({ startMs, endMs, error }) => (error === undefined ? Math.round(endMs - startMs) : CALL_MS))
          .sort((a, b) => a - b)
        if (times.length > 0) latenciesMs.set(`a ${kind} at ${to.name}`, times[times.length >> 1]!)
      }
    return { puts: this.#putsMs.filter((atMs) => atMs >= sinceMs).length, latenciesMs }
  }

  /** Lets the bystanders outlast all excuses, and judges their calls. */
  async judge(): Promise<void> {
    this.#steady = undefined
    await this.#stage.world.timeline.sleep(Math.max(0, CHANGE_MS + 1000 - this.#plan.phases.at(-1)!.forMs))
    for (const failure of await Promise.all(this.#bystanders.map((each) => each.stop())))
      if (failure !== undefined) this.failures.push(`bystander: ${failure}`)
    // A call counts if the overload lasts until its timeout.
    const isWithin = (atMs: number) =>
      this.#overloads.some(({ fromMs, toMs }) => fromMs <= atMs && atMs < toMs + LOOK_MS)
    for (const bystander of this.#bystanders) {
      const failure = bystander.starved((atMs) => [atMs, atMs + CALL_MS].every(isWithin))
      if (failure !== undefined) this.failures.push(`starved write: ${failure}`)
    }
    for (const { name, incarnation } of this.#machines) if (incarnation > 1) this.failures.push(`exit: ${name}`)
  }

  /** Members whose disks work and have capacity left; none unless they are a quorum. */
  #healthyQuorum(): Machine[] {
    const offeredBytesPerMs = [this.#steady, this.#conditions.crowd].reduce(
      (sum, writers) => sum + (writers === undefined ? 0 : (writers.perSecond * writers.valueBytes) / 1000),
      0,
    )
    const flushBytes = this.#plan.memoryMib === LEAST_MEMORY_MIB ? FLUSH_BYTES_IN_LEAST_MEMORY : Infinity
    const hasCapacity = ({ disks }: Machine): boolean =>
      offeredBytesPerMs <= Math.min(disks.bytesPerMs / CAPACITY_FACTOR, flushBytes / disks.flushMs)
    const healthy = this.#machines.filter((each) => !this.#stalls.has(each) && hasCapacity(each))
    return healthy.length > this.#machines.length / 2 ? healthy : []
  }

  /** Holds all exemptions from the rule `bystander`. */
  #excuse(): void {
    const { leader, timeline } = this.#stage.world
    const healthy = this.#healthyQuorum()
    for (const bystander of this.#bystanders) {
      const { to } = bystander
      if (healthy.length === 0 || healthy.includes(to) || this.#stalls.has(to)) this.#pacers.delete(to)
      else if (to === leader) this.#pacers.add(to)
      // failover.md, "A slow disk": a leader whose disk works slows the writers, so its own reads go on.
      if (!healthy.includes(to)) bystander.excuse(CHANGE_MS, this.#pacers.has(to) ? WRITES : KINDS)
      // The same section: writers wait for a leader with a stalled disk while the cooldown lasts.
      else if (leader !== undefined && this.#stalls.has(leader) && timeline.nowMs < this.#cooledMs)
        bystander.excuse(CALL_MS, WRITES)
    }
  }

  #checkPlacement(): void {
    const { leader, timeline } = this.#stage.world
    const allow = (ms: number): void => void (this.#transferDueMs = Math.max(this.#transferDueMs, timeline.nowMs + ms))
    if (this.#healthyQuorum().length === 0) return allow(CHANGE_MS)
    if (leader === undefined || !this.#stalls.has(leader) || timeline.nowMs < this.#cooledMs) return allow(TRANSFER_MS)
    if (timeline.nowMs <= this.#transferDueMs) return
    this.failures.push(`placement: ${leader.name} still leads with a stalled disk at ${Math.round(timeline.nowMs)} ms`)
    allow(Infinity)
  }

  #setSpeeds({ slowSyncs, narrowDisks, crowd }: Conditions): void {
    for (const [i, { disks }] of this.#machines.entries()) {
      disks.flushMs = slowSyncs?.of.includes(i) ? slowSyncs.flushMs : 0
      const bytesPerMs = narrowDisks?.of.includes(i) ? narrowDisks.bytesPerMs : Infinity
      // A narrow disk stays slower than the others when a crowd narrows all of them.
      disks.bytesPerMs = crowd === undefined ? bytesPerMs : Math.min(crowd.diskBytesPerMs, bytesPerMs / 5)
    }
  }

  #change(conditions: Conditions): void {
    const before = this.#conditions
    const { stalledDisks, crowd, slowWatchers, slowReaders } = (this.#conditions = conditions)
    const lasts = (name: keyof Conditions) => () => this.#conditions[name] === conditions[name]
    this.#setSpeeds(conditions)
    this.#bystanders[this.#plan.busy]!.watchesLarge = crowd === undefined && (slowWatchers ?? slowReaders) !== undefined
    for (const [i, machine] of this.#machines.entries()) {
      const end = this.#stalls.get(machine)
      if (stalledDisks?.of.includes(i)) this.#stalls.set(machine, end ?? machine.disks.stall())
      else if (this.#stalls.delete(machine)) end!()
    }
    if (crowd && crowd !== before.crowd) {
      const others = Array.from({ length: crowd.connections - 1 }, () => this.#stage.newClient('crowd'))
      void this.#write(crowd, [this.#shared, ...others], lasts('crowd'))
    }
    if (slowWatchers && slowWatchers !== before.slowWatchers) void this.#watch(slowWatchers, lasts('slowWatchers'))
    if (slowReaders && slowReaders !== before.slowReaders) void this.#read(slowReaders, lasts('slowReaders'))
  }

  async #write(
    { perSecond, valueBytes, openMax, burst = 0 }: Writers,
    clients: Client[],
    lasts: () => boolean,
  ): Promise<void> {
    const { timeline, random } = this.#stage.world
    const value = random.bytes(valueBytes)
    // Puts that leave together are cheaper to simulate.
    const atOnce = Math.ceil(perSecond / 60)
    let open = 0
    const put = async (client: Client): Promise<void> => {
      const request = messageOf(PutRequest, { key: bytes(`load/${random.below(100)}`), value })
      open++
      const outcome = await client.call(this.#busy, KV.put, request, { patienceMs: CALL_MS })
      open--
      if (typeof outcome !== 'string') this.#putsMs.push(timeline.nowMs)
    }
    for (let i = 0; i < burst; i++) void put(random.pick(clients))
    for (; lasts(); await timeline.sleep((1000 * atOnce) / perSecond)) {
      const client = random.pick(clients)
      for (let i = 0; i < atOnce && open < openMax; i++) void put(client)
    }
  }

  /** Resolves with connected clients, and the options of their calls. */
  async #connect({ count, sipMs }: SlowClients, lasts: () => boolean) {
    const clients = Array.from({ length: count }, () => this.#stage.newClient('slow client'))
    await Promise.all(
      clients.map((each) => each.call(this.#busy, MAINTENANCE.status, new etcdserverpb.StatusRequest())),
    )
    const until = this.#stage.world.timeline.until(() => !lasts(), Infinity).then(() => undefined)
    return { clients, options: { patienceMs: 600_000, sipMs, until } }
  }

  /** Each watcher gets the deletion of large values, with those values. */
  async #watch(watchers: SlowClients, lasts: () => boolean): Promise<void> {
    const range = bytesOf(prefix(`watched${this.#watcherWaves++}/`))
    const request = messageOf(WatchRequest, {
      createRequest: messageOf(WatchCreateRequest, { ...range, prevKv: true }),
    })
    const { clients, options } = await this.#connect(watchers, lasts)
    for (const client of clients) void client.stream(this.#busy, WATCH.watch, request, options, () => true)
    await this.#stage.world.timeline.sleep(LOOK_MS)
    await this.#stage.retry(this.#busy, KV.deleteRange, messageOf(DeleteRangeRequest, range))
  }

  async #read(readers: SlowClients, lasts: () => boolean): Promise<void> {
    const request = messageOf(RangeRequest, bytesOf(prefix('read/')))
    const { clients, options } = await this.#connect(readers, lasts)
    const repeat = async (client: Client): Promise<void> => {
      for (; lasts(); await client.sleep(1000)) await client.call(this.#busy, KV.range, request, options)
    }
    await Promise.all(clients.map(repeat))
  }
}

function compare(changed: Service, fresh: Service, marginMs: number): string[] {
  const slower = [...changed.latenciesMs]
    .filter(([call, ms]) => ms > 2 * (fresh.latenciesMs.get(call) ?? Infinity) + marginMs)
    .map(([call, ms]) => `${call} takes ${ms} ms, and ${fresh.latenciesMs.get(call)}`)
  const fewer = changed.puts < THROUGHPUT_SHARE * fresh.puts ? [`${changed.puts} puts succeed, and ${fresh.puts}`] : []
  return [...fewer, ...slower.slice(0, 1)].map((text) => `adaptation: ${text} after a start under the same conditions`)
}

/** Resolves with the failures of one seed. */
export async function playPressures(seed: number): Promise<readonly string[]> {
  const plan = drawPlan(seed)
  const failures: string[] = []
  // Formatting a warning for each slow call would take much of the time.
  const quiet = ['--warning-apply-duration=1m', '--warning-unary-request-duration=1m']
  // Small batches keep the capacity even, which a short overload needs.
  const scenario = {
    diskBytes: plan.diskBytes,
    flags: [...quiet, '--backend-batch-limit=1000', `--quorate-memory-limit=${plan.memoryMib}MiB`],
  }
  const run = async (script: (scene: Scene) => Promise<void>): Promise<void> => {
    const violations = await play((stage) => script(new Scene(stage, plan)), scenario, seed)
    failures.push(...violations)
  }
  const measured: Service[] = []
  await run(async (scene) => {
    await scene.open({}, 0)
    for (const phase of plan.phases) {
      const service = await scene.play(phase)
      if (phase === plan.compared) measured.push(service)
    }
    await scene.judge()
    failures.push(...scene.failures)
  })
  const earlier = plan.phases[plan.phases.indexOf(plan.compared) - 1]?.conditions.crowd
  const hasBacklog = (earlier?.perSecond ?? 0) > (plan.compared.conditions.crowd?.perSecond ?? Infinity)
  const marginMs = hasBacklog ? BACKLOG_MARGIN_MS : LATENCY_MARGIN_MS
  for (const changed of measured)
    await run(async (scene) => {
      await scene.open(plan.compared.conditions, changed.leader)
      failures.push(...compare(changed, await scene.play(plan.compared), marginMs))
    })
  return failures
}
