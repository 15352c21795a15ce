// The clients of a run. Each picks a member for every call, so a retry may reach another one.
//
// Reads, watches and compactions prefer revisions at an edge, such as the last deletion. After the faults, clients may
// keep reading at a leader that is cut off, or at a follower that lags. The history is checked at the end, and before
// each runbook that may lose writes.

import { type LeaseId, leaseId } from '#src/base/index.ts'
import { etcdserverpb, messageOf, v3electionpb, v3lockpb } from '#src/proto/index.ts'
import { type CallOptions, Client, GAVE_UP, KV, LEASE, MAINTENANCE, type Outcome, rpcsOf } from './client.ts'
import { type Plan, execute, get, prefix, put, remove, spell } from './kv.ts'
import { LONG_SECONDS, beginRenewal, grant, judgeRenewal } from './leases.ts'
import { type LeaseRecord, WATCH, bytes, keyValueOf } from './ledger.ts'
import type { Machine } from './machine.ts'
import { query } from './queries.ts'
import { Sessions } from './sessions.ts'
import { Guest } from './users.ts'
import { WatchStream, resumeAfterHeaders } from './watchers.ts'
import type { World } from './world.ts'

const LOCK = rpcsOf(v3lockpb.LockService)
const ELECTION = rpcsOf(v3electionpb.ElectionService)
const BULK_BYTES_MAX = 3 * 1024 * 1024

const idOf = ({ id }: LeaseRecord): LeaseId => leaseId(BigInt(id))

export function revoke(world: World, client: Client, to: Machine, lease: LeaseRecord): Promise<Outcome<object>> {
  lease.revokedMs = Math.min(lease.revokedMs, world.timeline.nowMs)
  return client.call(to, LEASE.leaseRevoke, messageOf(etcdserverpb.LeaseRevokeRequest, { id: idOf(lease) }))
}

export class Workloads {
  readonly #world: World
  /** Holder of each lock and election. */
  readonly #holders = new Map<string, string>()

  /**
   * Starts the clients of the scenario. They end with the ledger, or when the faults do.
   * Returns a function that makes many calls within a few milliseconds.
   */
  static start(world: World): () => void {
    const loads = new Workloads(world)
    const { features } = world.scenario
    const queue = `queue/${world.nextId()}`
    const clientNamed = (name: string): Client =>
      Object.assign(new Client(world, world.ledger.clock, name), { isGo: world.scenario.redirects })
    const run = (name: string, count: number, turn: (client: Client) => Promise<void>): void => {
      for (let i = 0; i < count; i++) void loads.#repeat(clientNamed(`${name} ${i}`), turn)
    }
    run('client', 1 + world.random.below(4), (client) => loads.#useKeys(client))
    // As in etcd, a member waits without a limit for the login of a token that it does not know yet.
    run('patient client', world.scenario.hasAuth ? 0 : 2, (client) => loads.#awaitAnswer(client))
    if (features.has('watches'))
      run('watcher', 2, (client) => new WatchStream(world, client, loads.#anyMember()).run(loads.#options()))
    if (features.has('watches')) run('resuming watcher', 1, (client) => resumeAfterHeaders(world, client))
    if (features.has('queries'))
      run('reader', 2, (client) => query(world, client, loads.#anyMember(), loads.#options()))
    if (features.has('bursts')) run('uploader', 1, (client) => loads.#burst(client))
    if (features.has('users')) run('admin', 1, (client) => new Guest(world, client).visit())
    if (features.has('leases')) run('tenant', 3, (client) => loads.#useLease(client))
    if (features.has('sessions')) run('sessions', 1, (client) => loads.#keepSessions(client))
    if (features.has('locks')) run('locker', 3, (client) => loads.#compete(client, `${queue}/lock`))
    if (features.has('elections')) run('candidate', 3, (client) => loads.#compete(client, `${queue}/election`))
    if (features.has('compaction')) run('compactor', 1, (client) => loads.#compact(client))
    if (features.has('defragmentation')) run('defragmenter', 1, (client) => loads.#defragment(client))
    if (features.has('bulk load')) run('loader', 1, (client) => loads.#load(client))
    const crowd = clientNamed('crowd')
    return () => {
      const withinMs = world.random.pick([1, 10, 100])
      for (let left = 4 + world.random.below(16); left > 0; left--)
        void crowd.sleep(world.random.fraction() * withinMs).then(() => loads.#useKeys(crowd))
    }
  }

  /** Makes each kind of call at each voter of a whole cluster, where none may go unanswered. */
  static async tour(world: World): Promise<void> {
    const loads = new Workloads(world)
    const client = Object.assign(new Client(world, world.ledger.clock, 'visitor'), { demandsAnswers: true })
    const lease = await loads.#grant(client, 60)
    for (const to of world.machines) {
      await loads.#useKeys(client)
      await query(world, client, to, {})
      if (lease !== undefined && !to.isReplica) await loads.#inspect(client, lease, [], to)
    }
    if (lease !== undefined) await loads.#revoke(client, lease)
  }

  private constructor(world: World) {
    this.#world = world
  }

  async #repeat(client: Client, turn: (client: Client) => Promise<void>): Promise<void> {
    while (this.#world.hasFaults) {
      await turn(client)
      await client.sleep(this.#world.random.below(400))
    }
  }

  #anyMember(): Machine {
    return this.#world.random.pick(this.#world.machines)
  }

  #options(): CallOptions {
    const { random, scenario } = this.#world
    const isImpatient = scenario.features.has('impatience') && random.chance(25)
    const isSlow = scenario.features.has('slow readers') && random.chance(20)
    return {
      patienceMs: isImpatient ? random.below(random.pick([5, 100, 3000])) : 10_000,
      ...(isSlow && { stallMs: random.below(5000) }),
    }
  }

  async #useKeys(client: Client): Promise<void> {
    const world = this.#world
    const { random, ledger, scenario } = world
    // Single deletes and deletes of a range have their own keys, so that the checker can tell which one was applied.
    const key = (): string => `k/${random.pick(['one', 'one', 'many'])}/${random.below(6)}`
    const write = (at = key()) => {
      const isLarge = scenario.features.has('large values') && random.chance(15)
      return put(world, at, random.below(isLarge ? random.pick([4000, 100_000]) : 100), random.pick([0, 0x61]))
    }
    const to = this.#anyMember()
    const swap = async (): Promise<Plan> => {
      const [at, other] = [`k/one/${random.below(6)}`, `k/many/${random.below(6)}`]
      const read = await execute(world, client, to, { steps: [get({ key: at })] }, this.#options())
      const found = typeof read === 'string' ? undefined : read.results[0]![0]
      const second = random.pick([[], [], [write(other)], [remove({ key: other })], [get(prefix('k/many/'))]])
      const compare = { key: at, modRevision: found?.modRevision ?? 0 }
      const plain = { compare, steps: [write(at), ...second], otherwise: [get({ key: at })] }
      if (!scenario.features.has('transactions')) return plain
      const readOnly = { steps: [get({ key: at }), get(prefix('k/many/'))], serializable: random.chance(30) }
      return {
        ...plain,
        ...(random.chance(40) && (random.chance(70) ? readOnly : { steps: [], otherwise: [] })),
        spelling: random.chance(50) ? spell(random, at, found) : undefined,
        nesting: random.pick([undefined, 'same', 'negated'] as const),
      }
    }
    const list = scenario.features.has('lists') ? prefix('k/') : { key: key() }
    const plan = await random.weighted<() => Plan | Promise<Plan>>([
      [8, () => ({ steps: [write()] })],
      [scenario.features.has('transactions') ? 12 : 3, swap],
      [2, () => ({ steps: [remove({ key: `k/one/${random.below(6)}` })] })],
      [1, () => ({ steps: [remove(prefix('k/many/'))] })],
      [3, () => ({ steps: [get({ key: key() })], serializable: random.chance(30) })],
      [2, () => ({ steps: [get(list, random.chance(30) ? ledger.drawRevision() : 0)] })],
    ])()
    const outcome = await execute(world, client, to, plan, this.#options())
    if (typeof outcome === 'string') return
    if (plan.nesting !== undefined) world.count('nested transaction')
    else if (plan.steps.length === 0) world.count('only comparisons')
  }

  /** A member that runs answers within its request timeout, also without a quorum. A read may wait for two. */
  async #awaitAnswer(client: Client): Promise<void> {
    const world = this.#world
    const to = this.#anyMember()
    // The rule is about this member, so the call must not be repeated at another.
    client.isGo = false
    const { process, stalls, isServing } = to
    const step = world.random.pick([put(world, 'k/probe'), get({ key: 'k/probe' })])
    const patienceMs = step.type === 'put' ? 12_000 : 19_000
    const began = { ...stalls }
    const outcome = isServing ? await execute(world, client, to, { steps: [step] }, { patienceMs }) : ''
    // A process that is held up cannot answer, and a connection to one that has lost its power stays silent.
    const hasRun = to.process === process && to.isServing && began.open === 0 && began.begun === stalls.begun
    if (outcome === GAVE_UP.message && hasRun)
      world.violate('unanswered', `${to.name} leaves a ${step.type} without an answer for ${patienceMs} ms`)
    await client.sleep(1000)
  }

  #grant(client: Client, ttl: number): Promise<LeaseRecord | undefined> {
    return grant(this.#world, client, this.#anyMember(), ttl)
  }

  async #keepSessions(client: Client): Promise<void> {
    const world = this.#world
    const sessions = new Sessions(world, client)
    await sessions.grant(this.#anyMember(), world.random.pick([10, 120]))
    for (let streams = 0; streams < 3 && world.hasFaults && sessions.leases.length > 0; streams++) {
      const until = world.timeline.until(() => !world.hasFaults, world.random.below(10_000))
      await sessions.renew(
        this.#anyMember(),
        until.then(() => undefined),
      )
    }
  }

  async #revoke(client: Client, lease: LeaseRecord): Promise<void> {
    for (;;) {
      const outcome = await revoke(this.#world, client, this.#anyMember(), lease)
      if (typeof outcome !== 'string' || /lease not found/.test(outcome)) return
      await client.sleep(300)
    }
  }

  async #useLease(client: Client): Promise<void> {
    const world = this.#world
    const { random } = world
    const ttl = 2 + random.below(6)
    const lease = await this.#grant(client, ttl)
    if (lease === undefined) return
    const keys = ['a', 'b'].map((name) => `lease/${lease.id}/${name}`)
    const steps = keys.map((key) => put(world, key, 0, 0, lease.id))
    const hasKeys = typeof (await execute(world, client, this.#anyMember(), { steps })) !== 'string'
    // An eager client renews often at one member, and dies at its first failure.
    const isEager = random.chance(50)
    const home = random.pick([world.leader, undefined]) ?? this.#anyMember()
    for (let renewals = random.below(isEager ? 60 : 8); renewals > 0 && world.hasFaults; renewals--) {
      await client.sleep(random.below(isEager ? 300 : ttl * 1100))
      if (!isEager || random.chance(10)) await this.#moveKey(client, lease)
      if (random.chance(isEager ? 3 : 30)) await this.#inspect(client, lease, hasKeys ? keys : [])
      const renewal = beginRenewal(world, lease)
      const request = messageOf(etcdserverpb.LeaseKeepAliveRequest, { id: idOf(lease) })
      const [to, patienceMs] = [isEager ? home : this.#anyMember(), random.pick([500, 3000, 10_000])]
      const renewed = await client.call(to, LEASE.leaseKeepAlive, request, { patienceMs })
      judgeRenewal(world, to, renewal, renewed)
      if (typeof renewed === 'string' ? isEager : renewed.ttl <= 0) return
    }
    if (random.chance(50)) await this.#revoke(client, lease)
  }

  /** A lease that is still promised is listed, with its keys and at least that time. */
  async #inspect(client: Client, lease: LeaseRecord, keys: readonly string[], to = this.#anyMember()): Promise<void> {
    const world = this.#world
    const { random, timeline } = world
    const [id, options] = [idOf(lease), { patienceMs: random.pick([500, 3000]) }]
    const request = messageOf(etcdserverpb.LeaseTimeToLiveRequest, { id, keys: random.chance(70) })
    const found = await client.call(to, LEASE.leaseTimeToLive, request, options)
    // As in etcd, a deposed leader reports its own deadline, and knows nothing of its successor's renewals.
    const isSuperseded = to.term < (world.renewals.get(lease.id)?.term ?? 0)
    const leftSeconds = isSuperseded ? 0 : (lease.promisedMs - timeline.nowMs) / 1000
    const list = await client.call(to, LEASE.leaseLeases, new etcdserverpb.LeaseLeasesRequest(), options)
    if (typeof found === 'string' || typeof list === 'string' || timeline.nowMs >= lease.promisedMs) return
    world.count('lease inspected')
    const listed = found.keys.map((key) => Buffer.from(key).toString())
    // As in etcd, the list is the member's own. Only the query for keys has made it catch up.
    const isUnlisted = request.keys && !list.leases.some((each) => each.id === id)
    if (found.ttl < Math.floor(leftSeconds) || isUnlisted)
      world.violate('early lease', `${to.name} lacks lease ${id}, or gives it ${found.ttl} s of ${leftSeconds}`)
    else if (found.grantedTtl !== lease.ttl || (request.keys && !keys.every((key) => listed.includes(key))))
      world.violate('wrong answer', `${to.name} has lease ${id} with ${found.grantedTtl} s and ${listed.join()}`)
  }

  /** Writes a key that all tenants share: with this lease, with the one that it has, or without any. */
  async #moveKey(client: Client, { id }: LeaseRecord): Promise<void> {
    const world = this.#world
    const lease = world.random.pick([id, id, 'kept', undefined] as const)
    const step = put(world, `lease/shared/${world.random.below(3)}`, 0, 0, lease)
    const outcome = await execute(world, client, this.#anyMember(), { steps: [step] }, { patienceMs: 500 })
    const before = typeof outcome === 'string' ? undefined : outcome.results[0]![0]?.lease
    if (lease === id && before !== undefined && before !== id) world.count('key changed its lease')
  }

  /** Acquires and releases a lock or a leadership with one lease, until the result of a release is unknown. */
  async #compete(client: Client, name: string): Promise<void> {
    const world = this.#world
    const { random, ledger } = world
    const lease = await this.#grant(client, LONG_SECONDS)
    if (lease === undefined) return
    let to = this.#anyMember()
    while (world.hasFaults) {
      if (random.chance(30) || !world.machines.includes(to)) to = this.#anyMember()
      const held = await this.#acquire(client, to, name, idOf(lease), {
        patienceMs: random.below(random.pick([100, 3000, 10_000])),
      })
      await (typeof held === 'string' ? client.sleep(random.below(random.pick([10, 500]))) : undefined)
      if (typeof held === 'string') continue
      const holder = this.#holders.get(name)
      if (holder !== undefined) world.violate('two holders', `${holder} and ${client.name} hold ${name}`)
      world.note(client.name, `holds ${name}`, 'detail')
      world.count('lock held')
      const key = `${name}/${lease.id.toString(16)}`
      this.#holders.set(name, client.name)
      ledger.held.set(key, held.revision)
      await client.sleep(random.below(random.pick([50, 3000])))
      this.#holders.delete(name)
      ledger.held.delete(key)
      if (typeof (await held.release()) === 'string') break
    }
    await this.#revoke(client, lease)
  }

  async #acquire(
    client: Client,
    to: Machine,
    name: string,
    lease: LeaseId,
    options: CallOptions,
  ): Promise<Outcome<{ revision: number; release: () => Promise<Outcome<object>> }>> {
    if (name.endsWith('lock')) {
      const held = await client.call(
        to,
        LOCK.lock,
        messageOf(v3lockpb.LockRequest, { name: bytes(name), lease }),
        options,
      )
      if (typeof held === 'string') return held
      const request = messageOf(v3lockpb.UnlockRequest, { key: held.key })
      return { revision: held.header!.revision, release: () => client.call(this.#anyMember(), LOCK.unlock, request) }
    }
    const campaign = messageOf(v3electionpb.CampaignRequest, { name: bytes(name), lease, value: bytes(client.name) })
    const elected = await client.call(to, ELECTION.campaign, campaign, options)
    if (typeof elected === 'string') return elected
    if (this.#world.random.chance(50)) await this.#proclaim(client, elected.leader!)
    const request = messageOf(v3electionpb.ResignRequest, { leader: elected.leader })
    return { revision: elected.leader!.rev, release: () => client.call(this.#anyMember(), ELECTION.resign, request) }
  }

  /** Every member names the leader of an election, with the value that it has proclaimed. */
  async #proclaim(client: Client, leader: v3electionpb.LeaderKey): Promise<void> {
    const world = this.#world
    const [value, options] = [`p${world.nextId()}`, { patienceMs: 1000 }]
    const proclaim = messageOf(v3electionpb.ProclaimRequest, { leader, value: bytes(value) })
    const proclaimed = await client.call(this.#anyMember(), ELECTION.proclaim, proclaim, options)
    const request = messageOf(v3electionpb.LeaderRequest, { name: leader.name })
    const rpc = world.random.pick([ELECTION.leader, ELECTION.observe])
    const found =
      typeof proclaimed === 'string' ? proclaimed : await client.call(this.#anyMember(), rpc, request, options)
    if (
      typeof found === 'string' ? /not leader|election: no leader/.test(found) : keyValueOf(found.kv!).value !== value
    )
      world.violate('two holders', `${client.name} leads, but is not named as the leader`)
  }

  /** Writes more than a message may hold, once. A new watcher then asks for all of it. */
  async #burst(client: Client): Promise<void> {
    const world = this.#world
    const { random, ledger, scenario } = world
    await client.sleep(random.below(scenario.durationMs / 2))
    const [to, startRevision] = [this.#anyMember(), ledger.revision + 1]
    const steps = Array.from({ length: 6 }, () => put(world, 'burst', 800_000))
    await Promise.all(steps.map((step) => execute(world, client, to, { steps: [step] })))
    await execute(world, client, to, { steps: [remove({ key: 'burst' })] })
    const createRequest = messageOf(etcdserverpb.WatchCreateRequest, { key: bytes('burst'), startRevision })
    const request = messageOf(etcdserverpb.WatchRequest, { createRequest })
    await client.stream(to, WATCH.watch, request, { patienceMs: 2000 }, () => true)
    await client.sleep(scenario.durationMs)
  }

  async #compact(client: Client): Promise<void> {
    const { random, ledger } = this.#world
    await client.sleep(random.below(this.#world.scenario.durationMs / 3))
    const revision = ledger.drawRevision()
    this.#world.compacted = Math.max(this.#world.compacted, revision)
    const outcome = await client.call(
      this.#anyMember(),
      KV.compact,
      messageOf(etcdserverpb.CompactionRequest, { revision, physical: random.chance(50) }),
    )
    if (typeof outcome !== 'string') ledger.compacted = Math.max(ledger.compacted, revision)
  }

  async #defragment(client: Client): Promise<void> {
    await client.sleep(this.#world.random.below(this.#world.scenario.durationMs / 2))
    await client.call(this.#anyMember(), MAINTENANCE.defragment, new etcdserverpb.DefragmentRequest())
  }

  /** Writes many keys, with or without leases, until a limit refuses them. Then the leases end. */
  async #load(client: Client): Promise<void> {
    const world = this.#world
    const { random, scenario } = world
    const [nameBytes, valueBytes] = [random.pick([10, 200, 1000]), random.pick([0, 600, 4000])]
    const isUnlimited = scenario.features.has('full disk') || scenario.features.has('full key index')
    const batchesMax = isUnlimited ? 400 : Math.min(30, BULK_BYTES_MAX / (100 * (nameBytes + valueBytes)))
    const isLeased = random.chance(50)
    const leases: LeaseRecord[] = []
    for (let batch = 0; batch < batchesMax && world.hasFaults; batch++) {
      const lease = isLeased ? await this.#grant(client, LONG_SECONDS) : undefined
      if (lease !== undefined) for (const list of [leases, world.bulkLeases]) list.push(lease)
      const key = (): string =>
        `${lease === undefined ? 'bulk' : `lease/${lease.id}`}/${String(world.nextId()).padEnd(nameBytes, '.')}`
      const steps = Array.from({ length: 100 }, () => put(world, key(), valueBytes, 0x61, lease?.id))
      const outcome = await execute(world, client, this.#anyMember(), { steps })
      if (typeof outcome === 'string' && /space exceeded|no memory|limit "/.test(outcome)) break
      await client.sleep(random.below(200))
    }
    for (const lease of leases) await this.#revoke(client, lease)
    await client.sleep(scenario.durationMs)
  }
}
