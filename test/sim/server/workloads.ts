// The clients of a run. Each picks a member for every call, so a retry may reach another one.

import type { LeaseId } from '#src/base/index.js'
import { etcdserverpb, messageOf, v3electionpb, v3lockpb } from '#src/proto/index.js'
import type { WatchSegment } from '../../stress/chaos/history.js'
import { type CallOptions, Client, KV, LEASE, MAINTENANCE, type Outcome, rpcsOf } from './client.js'
import { type Plan, execute, get, prefix, put, remove } from './kv.js'
import { ALL_KEYS, type LeaseRecord, WATCH, bytes, eventOf } from './ledger.js'
import type { Machine } from './machine.js'
import type { World } from './world.js'

const LOCK = rpcsOf(v3lockpb.LockService)
const ELECTION = rpcsOf(v3electionpb.ElectionService)
/** TTL of leases that outlast a run. */
const LONG_SECONDS = 3600
const BULK_BYTES_MAX = 3 * 1024 * 1024

export class Workloads {
  readonly #world: World
  /** Holder of each lock and election. */
  readonly #holders = new Map<string, string>()

  /** Starts the clients of the scenario. They end with the ledger, or when the faults do. */
  static start(world: World): void {
    const loads = new Workloads(world)
    const { features } = world.scenario
    const queue = `queue/${world.nextId()}`
    const run = (name: string, count: number, turn: (client: Client) => Promise<void>): void => {
      for (let i = 0; i < count; i++) void loads.#repeat(new Client(world, world.ledger.clock, `${name} ${i}`), turn)
    }
    run('client', 1 + world.random.below(4), (client) => loads.#useKeys(client))
    if (features.has('watches')) run('watcher', 2, (client) => loads.#watch(client))
    if (features.has('leases')) run('tenant', 2, (client) => loads.#useLease(client))
    if (features.has('locks')) run('locker', 3, (client) => loads.#compete(client, `${queue}/lock`))
    if (features.has('elections')) run('candidate', 3, (client) => loads.#compete(client, `${queue}/election`))
    if (features.has('compaction')) run('compactor', 1, (client) => loads.#compact(client))
    if (features.has('defragmentation')) run('defragmenter', 1, (client) => loads.#defragment(client))
    if (features.has('bulk load')) run('loader', 1, (client) => loads.#load(client))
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

  get #anyMember(): Machine {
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
    const to = this.#anyMember
    const swap = async (): Promise<Plan> => {
      const [at, other] = [`k/one/${random.below(6)}`, `k/many/${random.below(6)}`]
      const read = await execute(world, client, to, { steps: [get({ key: at })] }, this.#options())
      const modRevision = typeof read === 'string' ? 0 : (read.results[0]![0]?.modRevision ?? 0)
      const second = random.pick([write(other), remove({ key: other }), get(prefix('k/many/'))])
      return { compare: { key: at, modRevision }, steps: [write(at), second], otherwise: [get({ key: at })] }
    }
    const list = scenario.features.has('lists') ? prefix('k/') : { key: key() }
    const plan = await random.weighted<() => Plan | Promise<Plan>>([
      [8, () => ({ steps: [write()] })],
      [3, swap],
      [2, () => ({ steps: [remove({ key: `k/one/${random.below(6)}` })] })],
      [1, () => ({ steps: [remove(prefix('k/many/'))] })],
      [3, () => ({ steps: [get({ key: key() })], serializable: random.chance(30) })],
      [2, () => ({ steps: [get(list, random.chance(30) ? Math.max(1, ledger.revision - random.below(20)) : 0)] })],
    ])()
    await execute(world, client, to, plan, this.#options())
  }

  async #watch(client: Client): Promise<void> {
    const { random, ledger, scenario, timeline } = this.#world
    const to = this.#anyMember
    const range = random.pick([ALL_KEYS, prefix('k/'), { key: 'k/one/0', end: undefined }])
    // A compaction removes previous values, and the operator compacts to free space.
    const mayCompact = scenario.features.has('compaction') || this.#world.hasCompacted
    const previous = !mayCompact && random.chance(50)
    const startRevision = random.chance(30) ? 0 : Math.max(1, ledger.revision - random.below(50))
    const filter = { ...range, noPut: false, noDelete: false, previous }
    const segment: WatchSegment = {
      watcher: client.name,
      member: to.name,
      filter,
      startRevision,
      createdRevision: undefined,
      messages: [],
      ended: undefined,
    }
    ledger.segments.push(segment)
    const createRequest = messageOf(etcdserverpb.WatchCreateRequest, {
      key: bytes(range.key),
      rangeEnd: bytes(range.end ?? ''),
      startRevision,
      prevKv: previous,
      progressNotify: true,
      fragment: random.chance(30),
    })
    const request = messageOf(etcdserverpb.WatchRequest, { createRequest })
    segment.ended = await client.stream(to, WATCH.watch, request, this.#options(), (response) => {
      const { header, created, canceled, cancelReason, fragment } = response
      if (/auth/.test(cancelReason)) client.forgetToken()
      if (canceled || (previous && this.#world.hasCompacted)) return false
      const { revision } = header!
      if (created) segment.createdRevision = revision
      else segment.messages.push({ revision, events: response.events.map(eventOf), fragment, atMs: timeline.nowMs })
      return true
    })
  }

  /** Returns undefined if it is unknown whether the lease exists. */
  async #grant(client: Client, ttl: number): Promise<{ id: LeaseId; keys: string; record: LeaseRecord } | undefined> {
    const { ledger, timeline } = this.#world
    const id = BigInt(this.#world.nextId()) as LeaseId
    const record = { promisedMs: timeline.nowMs + ttl * 1000, isRevoked: false }
    const granted = await client.call(
      this.#anyMember,
      LEASE.leaseGrant,
      messageOf(etcdserverpb.LeaseGrantRequest, { id, ttl }),
    )
    if (typeof granted === 'string') return undefined
    ledger.leases.set(`lease/${id}/`, record)
    return { id, keys: `lease/${id}/`, record }
  }

  async #revoke(client: Client, { id, record }: { id: LeaseId; record: LeaseRecord }): Promise<void> {
    record.isRevoked = true
    for (;;) {
      const outcome = await client.call(
        this.#anyMember,
        LEASE.leaseRevoke,
        messageOf(etcdserverpb.LeaseRevokeRequest, { id }),
      )
      if (typeof outcome !== 'string' || /lease not found/.test(outcome)) return
      await client.sleep(300)
    }
  }

  async #useLease(client: Client): Promise<void> {
    const world = this.#world
    const { random, timeline } = world
    const ttl = 2 + random.below(6)
    const lease = await this.#grant(client, ttl)
    if (lease === undefined) return
    const { id, keys, record } = lease
    await execute(world, client, this.#anyMember, {
      steps: ['a', 'b'].map((name) => put(world, keys + name, 0, 0, id)),
    })
    for (let renewals = random.below(8); renewals > 0; renewals--) {
      await client.sleep(random.below(ttl * 1100))
      const sentMs = timeline.nowMs
      const request = messageOf(etcdserverpb.LeaseKeepAliveRequest, { id })
      const renewed = await client.call(this.#anyMember, LEASE.leaseKeepAlive, request, { patienceMs: 3000 })
      if (typeof renewed === 'string') continue
      if (renewed.ttl > 0) record.promisedMs = Math.max(record.promisedMs, sentMs + renewed.ttl * 1000)
      else if (timeline.nowMs >= record.promisedMs) return world.count('lease expired')
      else
        return world.violate('early lease', `${keys} is reported as ended, and was promised until ${record.promisedMs}`)
    }
    if (random.chance(50)) await this.#revoke(client, lease)
  }

  /** Acquires and releases a lock or a leadership with one lease, until the result of a release is unknown. */
  async #compete(client: Client, name: string): Promise<void> {
    const world = this.#world
    const { random, ledger } = world
    const lease = await this.#grant(client, LONG_SECONDS)
    if (lease === undefined) return
    let to = this.#anyMember
    while (world.hasFaults) {
      if (random.chance(30) || !world.machines.includes(to)) to = this.#anyMember
      const grant = await this.#acquire(client, to, name, lease.id, {
        patienceMs: random.below(random.pick([100, 3000, 10_000])),
      })
      await (typeof grant === 'string' ? client.sleep(random.below(random.pick([10, 500]))) : undefined)
      if (typeof grant === 'string') continue
      const holder = this.#holders.get(name)
      if (holder !== undefined) world.violate('two holders', `${holder} and ${client.name} hold ${name}`)
      world.note(client.name, `holds ${name}`, 'detail')
      world.count('lock held')
      const key = `${name}/${lease.id.toString(16)}`
      this.#holders.set(name, client.name)
      ledger.held.set(key, grant.revision)
      await client.sleep(random.below(random.pick([50, 3000])))
      this.#holders.delete(name)
      ledger.held.delete(key)
      if (typeof (await grant.release()) === 'string') break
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
      return { revision: held.header!.revision, release: () => client.call(this.#anyMember, LOCK.unlock, request) }
    }
    const campaign = messageOf(v3electionpb.CampaignRequest, { name: bytes(name), lease, value: bytes(client.name) })
    const elected = await client.call(to, ELECTION.campaign, campaign, options)
    if (typeof elected === 'string') return elected
    const request = messageOf(v3electionpb.ResignRequest, { leader: elected.leader })
    return { revision: elected.leader!.rev, release: () => client.call(this.#anyMember, ELECTION.resign, request) }
  }

  async #compact(client: Client): Promise<void> {
    const { random, ledger } = this.#world
    await client.sleep(random.below(10_000))
    const revision = Math.max(1, ledger.revision - random.below(30))
    await client.call(
      this.#anyMember,
      KV.compact,
      messageOf(etcdserverpb.CompactionRequest, { revision, physical: random.chance(50) }),
    )
  }

  async #defragment(client: Client): Promise<void> {
    await client.sleep(this.#world.random.below(15_000))
    await client.call(this.#anyMember, MAINTENANCE.defragment, new etcdserverpb.DefragmentRequest())
  }

  /** Writes many keys, with or without leases, until a limit refuses them. Then the leases end. */
  async #load(client: Client): Promise<void> {
    const world = this.#world
    const { random, scenario } = world
    const [nameBytes, valueBytes] = [random.pick([10, 200, 1000]), random.pick([0, 600, 4000])]
    const isUnlimited = scenario.features.has('full disk') || scenario.features.has('full key index')
    const batchesMax = isUnlimited ? 400 : Math.min(30, BULK_BYTES_MAX / (100 * (nameBytes + valueBytes)))
    const isLeased = random.chance(50)
    const leases: World['bulkLeases'] = []
    for (let batch = 0; batch < batchesMax && world.hasFaults; batch++) {
      const lease = isLeased ? await this.#grant(client, LONG_SECONDS) : undefined
      if (lease !== undefined) for (const list of [leases, world.bulkLeases]) list.push(lease)
      const key = (): string => `${lease?.keys ?? 'bulk/'}${String(world.nextId()).padEnd(nameBytes, '.')}`
      const steps = Array.from({ length: 100 }, () => put(world, key(), valueBytes, 0x61, lease?.id))
      const outcome = await execute(world, client, this.#anyMember, { steps })
      if (typeof outcome === 'string' && /space exceeded|no memory|limit "/.test(outcome)) break
      await client.sleep(random.below(200))
    }
    for (const lease of leases) await this.#revoke(client, lease)
    await client.sleep(scenario.durationMs)
  }
}
