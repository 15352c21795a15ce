// Lock and Election on members that share one process and a clock that the tests advance.
//
// Runs: quick, computing
import t from 'tap'
import type { LeaseId } from '#src/base/index.ts'
import { hasFixedSeeds, seededRandom, seedsToRun } from '#support/base.ts'
import { CallFailed, Invoker, type LocalCallOptions, LocalChannel } from '#src/api/invoker/index.ts'
import { MEMBER, type ServerCall } from '#src/env/index.ts'
import { createRevisionOf, etcdserverpb, keyOfKeyValue, v3electionpb, v3lockpb } from '#src/proto/index.ts'
import { errors } from '#src/api/grpc/error-catalogue.ts'
import { HealthState } from '#src/api/grpc/health.ts'
import { RequestGate } from '#src/api/grpc/request-gate.ts'
import { coordinationServices, createServices } from '#src/api/grpc/services.ts'
import { bytes, make } from '#support/api/grpc.ts'
import { type ClusterNode, SimCluster } from './cluster.ts'

const { KVService, LeaseService } = etcdserverpb
const { LockService } = v3lockpb
const { ElectionService } = v3electionpb

const TTL_SECONDS = 600
const ORIGIN: ServerCall = { metadata: { get: () => undefined }, peer: 'test', deadlineMs: undefined }

/** A member, as seen by its clients. */
class Site {
  readonly node: ClusterNode
  readonly channel: LocalChannel
  /** Number of reads by Lock and Election that fail because of a leader change. */
  lostReads = 0
  /** Removals of keys wait for this before they are proposed. */
  removals: Promise<void> = Promise.resolve()

  constructor(cluster: SimCluster, node: ClusterNode) {
    const { clock } = cluster
    const { member } = node
    this.node = node
    const gate = new RequestGate({ member, clock, electionTimeoutMs: 1000 })
    const health = new HealthState()
    const basic = createServices({
      member,
      clock,
      health,
      txnOpsMax: 128,
      requestBytesMax: 100_000,
      parsePeerUrls: () => undefined,
    })
    const inner = new LocalChannel(new Invoker({ services: basic, clock, gate }), clock)
    const unary = inner.unary.bind(inner) as (...args: unknown[]) => Promise<never>
    inner.unary = (...args: unknown[]) => {
      if ((args[3] as LocalCallOptions).caller === MEMBER) return this.removals.then(() => unary(...args))
      if (args[1] !== KVService.methods.range || this.lostReads === 0) return unary(...args)
      this.lostReads--
      return Promise.reject(new CallFailed(errors.leaderChanged))
    }
    const services = [...basic, ...coordinationServices({ member, clock, channel: inner })]
    this.channel = new LocalChannel(new Invoker({ services, clock, gate }), clock)
  }

  lock(name: string, lease: LeaseId, signal?: AbortSignal, deadlineMs?: number): Promise<v3lockpb.LockResponse> {
    const request = make(v3lockpb.LockRequest, { name: bytes(name), lease })
    return this.channel.unary(LockService, LockService.methods.lock, request, { origin: ORIGIN, signal, deadlineMs })
  }

  unlock(key: Uint8Array, signal?: AbortSignal): Promise<v3lockpb.UnlockResponse> {
    const request = make(v3lockpb.UnlockRequest, { key })
    return this.channel.unary(LockService, LockService.methods.unlock, request, { origin: ORIGIN, signal })
  }

  campaign(name: string, lease: LeaseId, value: string, signal?: AbortSignal): Promise<v3electionpb.CampaignResponse> {
    const request = make(v3electionpb.CampaignRequest, { name: bytes(name), lease, value: bytes(value) })
    return this.channel.unary(ElectionService, ElectionService.methods.campaign, request, { origin: ORIGIN, signal })
  }

  grant(id: LeaseId): Promise<etcdserverpb.LeaseGrantResponse> {
    const request = make(etcdserverpb.LeaseGrantRequest, { id, ttl: TTL_SECONDS })
    return this.channel.unary(LeaseService, LeaseService.methods.leaseGrant, request, { origin: ORIGIN })
  }

  revoke(id: LeaseId): Promise<etcdserverpb.LeaseRevokeResponse> {
    const request = make(etcdserverpb.LeaseRevokeRequest, { id })
    return this.channel.unary(LeaseService, LeaseService.methods.leaseRevoke, request, { origin: ORIGIN })
  }

  async keys(): Promise<string[]> {
    return (await this.#range({ key: bytes('\0'), rangeEnd: bytes('\0') })).map((kv) => keyOfKeyValue(kv))
  }

  async createRevision(key: Uint8Array): Promise<number> {
    return createRevisionOf((await this.#range({ key }))[0]!)
  }

  async #range(fields: Partial<etcdserverpb.RangeRequest>): Promise<Uint8Array[]> {
    const request = make(etcdserverpb.RangeRequest, fields)
    return (await this.channel.unary(KVService, KVService.methods.range, request, { origin: ORIGIN })).kvs
  }
}

async function setUp(...names: string[]) {
  const cluster = new SimCluster()
  const nodes = await cluster.boot(...names)
  await cluster.clock.advance(9000)
  const sites = nodes.map((node) => new Site(cluster, node))
  const leases = async (count: number): Promise<LeaseId[]> => {
    const ids = Array.from({ length: count }, (_, i) => BigInt(i + 1) as LeaseId)
    for (const id of ids) await cluster.drive(sites[0]!.grant(id))
    return ids
  }
  return { cluster, clock: cluster.clock, sites, leases }
}

/** Tracks the state of a call, which starts as `waiting`. */
function follow(call: Promise<unknown>): { now: string } {
  const state = { now: 'waiting' }
  call.then(
    () => (state.now = 'ok'),
    (error: unknown) => (state.now = error instanceof CallFailed ? error.status.message : String(error)),
  )
  return state
}

t.test('a deadline ends the wait, and the abandoned key blocks no other client', async (t) => {
  const { cluster, clock, sites, leases } = await setUp('a')
  const [site] = sites as [Site]
  const [first, second, third] = (await leases(3)) as [LeaseId, LeaseId, LeaseId]
  const held = await cluster.drive(site.lock('m', first))
  const late = follow(site.lock('m', second, undefined, clock.monotonicMs() + 5000))
  await clock.advance(100)
  const next = follow(site.lock('m', third))
  await clock.advance(4000)
  t.same(await cluster.drive(site.keys()), ['m/1', 'm/2', 'm/3'])
  await clock.advance(1000)
  t.equal(late.now, 'context deadline exceeded')
  t.same(await cluster.drive(site.keys()), ['m/1', 'm/3'])
  t.equal(next.now, 'waiting')
  await cluster.drive(site.unlock(held.key))
  await clock.advance(10)
  t.equal(next.now, 'ok')
})

t.test('waiting clients keep their queue entries when the leader changes', async (t) => {
  const { cluster, clock, sites, leases } = await setUp('a')
  const [site] = sites as [Site]
  const [first, second] = (await leases(2)) as [LeaseId, LeaseId]
  const held = await cluster.drive(site.lock('m', first))
  const next = follow(site.lock('m', second))
  await clock.advance(10)
  site.lostReads = 3
  await cluster.drive(site.unlock(held.key))
  await clock.advance(10)
  t.same([next.now, site.lostReads], ['ok', 0])
})

t.test('a candidate whose lease expired during the wait is not elected', async (t) => {
  const { cluster, clock, sites, leases } = await setUp('a')
  const [site] = sites as [Site]
  const [first, second, third] = (await leases(3)) as [LeaseId, LeaseId, LeaseId]
  await cluster.drive(site.campaign('e', first, 'one'))
  const expired = follow(site.campaign('e', second, 'two'))
  await clock.advance(10)
  const next = follow(site.campaign('e', third, 'three'))
  await clock.advance(10)
  await cluster.drive(site.revoke(second))
  await clock.advance(10)
  t.same([expired.now, next.now], ['waiting', 'waiting'])
  await cluster.drive(site.revoke(first))
  await clock.advance(10)
  t.same([expired.now, next.now], ['election: not leader', 'ok'])
})

t.test('calls with one lease share a key, which is removed with the last one that gives up', async (t) => {
  const { cluster, clock, sites, leases } = await setUp('a')
  const [site] = sites as [Site]
  const [first, second] = (await leases(2)) as [LeaseId, LeaseId]
  await cluster.drive(site.lock('m', first))
  const gone = [new AbortController(), new AbortController()]
  const calls = gone.map(({ signal }) => follow(site.lock('m', second, signal)))
  await clock.advance(10)
  gone[0]!.abort()
  await clock.advance(10)
  t.same(await cluster.drive(site.keys()), ['m/1', 'm/2'])
  gone[1]!.abort()
  const anew = follow(site.lock('m', second))
  await clock.advance(10)
  t.same([...calls.map(({ now }) => now), anew.now], ['context canceled', 'context canceled', 'waiting'])
  t.same(await cluster.drive(site.keys()), ['m/1', 'm/2'], 'the last call entered anew')
  await cluster.drive(site.unlock(bytes('m/1')))
  await clock.advance(10)
  t.equal(anew.now, 'ok')
  const again = new AbortController()
  const held = follow(site.lock('m', second, again.signal))
  again.abort()
  await clock.advance(10)
  t.equal(held.now, 'context canceled')
  t.same(await cluster.drive(site.keys()), ['m/2'], 'a lock that is held is not lost by asking for it again')
})

t.test('a client that disconnects while its member has no leader leaves no key', async (t) => {
  const { cluster, clock, sites, leases } = await setUp('a', 'b', 'c')
  const [first, second, third] = (await leases(3)) as [LeaseId, LeaseId, LeaseId]
  const leader = sites.find(({ node }) => node === cluster.leader)!
  const [cut, other] = sites.filter((site) => site !== leader) as [Site, Site]
  const held = await cluster.drive(leader.lock('m', first))
  const gone = new AbortController()
  const left = follow(cut.lock('m', second, gone.signal))
  await clock.advance(100)
  const next = follow(other.lock('m', third))
  await clock.advance(100)
  cluster.cut(cut.node, leader.node, other.node)
  gone.abort()
  // The first removal has failed by then, and a later one has succeeded.
  await clock.advance(30_000)
  t.equal(left.now, 'context canceled')
  t.same(await cluster.drive(leader.keys()), ['m/1', 'm/2', 'm/3'])
  cluster.heal()
  await clock.advance(15_000)
  t.same(await cluster.drive(leader.keys()), ['m/1', 'm/3'])
  await cluster.drive(leader.unlock(held.key))
  await clock.advance(100)
  t.equal(next.now, 'ok')
})

t.test('a client that returns to its member before its key was removed keeps its queue entry', async (t) => {
  const { cluster, clock, sites, leases } = await setUp('a', 'b', 'c')
  const [first, second, third] = (await leases(3)) as [LeaseId, LeaseId, LeaseId]
  const leader = sites.find(({ node }) => node === cluster.leader)!
  const [cut, other] = sites.filter((site) => site !== leader) as [Site, Site]
  const held = await cluster.drive(leader.lock('m', first))
  const gone = new AbortController()
  follow(cut.lock('m', second, gone.signal))
  await clock.advance(100)
  follow(other.lock('m', third))
  await clock.advance(100)
  cluster.cut(cut.node, leader.node, other.node)
  gone.abort()
  // The first removal fails after seven seconds, the next one starts a second later.
  await clock.advance(7500)
  const again = follow(cut.lock('m', second))
  await clock.advance(100)
  cluster.heal()
  await clock.advance(20_000)
  t.equal(again.now, 'waiting')
  t.same(await cluster.drive(leader.keys()), ['m/1', 'm/2', 'm/3'])
  await cluster.drive(leader.unlock(held.key))
  await clock.advance(100)
  t.equal(again.now, 'ok')
})

t.test('a late removal spares a lock that the client acquired through another member', async (t) => {
  const { cluster, clock, sites, leases } = await setUp('a', 'b', 'c')
  const [first, second] = (await leases(2)) as [LeaseId, LeaseId]
  const leader = sites.find(({ node }) => node === cluster.leader)!
  const [cut, other] = sites.filter((site) => site !== leader) as [Site, Site]
  const held = await cluster.drive(leader.lock('m', first))
  const gone = new AbortController()
  follow(cut.lock('m', second, gone.signal))
  await clock.advance(100)
  cluster.cut(cut.node, leader.node, other.node)
  gone.abort()
  await clock.advance(10_000)
  const again = follow(other.lock('m', second))
  await cluster.drive(leader.unlock(held.key))
  await clock.advance(100)
  t.equal(again.now, 'ok')
  cluster.heal()
  await clock.advance(30_000)
  t.same(await cluster.drive(leader.keys()), ['m/2'])
})

const ACQUIRE = {
  Lock: (site: Site, lease: LeaseId, signal?: AbortSignal) => site.lock('m', lease, signal),
  Campaign: (site: Site, lease: LeaseId, signal?: AbortSignal) => site.campaign('m', lease, 'same', signal),
}

for (const [name, acquire] of Object.entries(ACQUIRE)) {
  t.test(`${name}: a removal that is lost with its leader leaves one holder`, async (t) => {
    const { cluster, clock, sites, leases } = await setUp('a', 'b', 'c')
    const [first, a, b] = (await leases(3)) as [LeaseId, LeaseId, LeaseId]
    const old = sites.find(({ node }) => node === cluster.leader)!
    const others = sites.filter((site) => site !== old)
    await cluster.drive<unknown>(acquire(old, first))
    const gone = new AbortController()
    follow(acquire(old, a, gone.signal))
    await clock.advance(100)
    cluster.cut(old.node, ...others.map(({ node }) => node))
    gone.abort()
    await clock.until(() => !old.node.member.isLeader && cluster.leader !== undefined, 5000)
    const calls = [follow(acquire(old, a)), follow(acquire(others[0]!, b))]
    await clock.advance(100)
    await cluster.drive(others[0]!.unlock(bytes('m/1')))
    cluster.heal()
    await clock.advance(20_000)
    t.same(calls.map(({ now }) => now).sort(), ['ok', 'waiting'])
    t.same(await cluster.drive(old.keys()), ['m/2', 'm/3'])
  })

  for (const where of ['the same', 'another'])
    for (const when of ['waits', 'holds'])
      t.test(`${name}: a late removal spares a client that ${when} through ${where} member`, async (t) => {
        const { cluster, clock, sites, leases } = await setUp('a', 'b', 'c')
        const [first, a, b] = (await leases(3)) as [LeaseId, LeaseId, LeaseId]
        const [site, other] = sites as [Site, Site]
        await cluster.drive<unknown>(acquire(site, first))
        let remove = (): void => undefined
        site.removals = new Promise((resolve) => (remove = resolve))
        const gone = new AbortController()
        follow(acquire(site, a, gone.signal))
        await clock.advance(100)
        gone.abort()
        await clock.advance(10)
        const calls = [follow(acquire(where === 'another' ? other : site, a)), follow(acquire(other, b))]
        await clock.advance(100)
        if (when === 'waits') remove()
        await clock.advance(100)
        await cluster.drive(other.unlock(bytes('m/1')))
        await clock.advance(100)
        remove()
        await clock.advance(100)
        t.same(
          calls.map(({ now }) => now),
          ['ok', 'waiting'],
        )
        t.same(await cluster.drive(site.keys()), ['m/2', 'm/3'])
      })

  t.test(`${name}: a holder that asks its member again writes nothing`, async (t) => {
    const { cluster, sites, leases } = await setUp('a')
    const [site] = sites as [Site]
    const [lease] = (await leases(1)) as [LeaseId]
    await cluster.drive<unknown>(acquire(site, lease))
    const { revision } = site.node.member
    await cluster.drive<unknown>(acquire(site, lease))
    t.equal(site.node.member.revision, revision)
  })
}

t.test('an Unlock whose client has gone is not proposed again', async (t) => {
  const { cluster, clock, sites, leases } = await setUp('a', 'b', 'c')
  const [lease] = (await leases(1)) as [LeaseId]
  const old = sites.find(({ node }) => node === cluster.leader)!
  const others = sites.filter((site) => site !== old)
  const { key } = await cluster.drive(old.lock('m', lease))
  cluster.cut(old.node, ...others.map(({ node }) => node))
  const gone = new AbortController()
  follow(old.unlock(key, gone.signal))
  await clock.advance(100)
  gone.abort()
  await cluster.drive(others[0]!.unlock(key))
  await cluster.drive(others[0]!.lock('m', lease))
  t.equal(old.node.member.pendingProposals, 1)
  cluster.heal()
  await clock.advance(10_000)
  t.same(await cluster.drive(old.keys()), ['m/1'])
})

t.test('random clients: one holder at a time, in the order of their keys, and no key is left', async (t) => {
  for (const seed of seedsToRun(2)) {
    const random = seededRandom(seed)
    const { cluster, clock, sites, leases } = await setUp('a', 'b', 'c')
    const ids = await leases(8)
    let holder: string | undefined
    let lastCreatedAt = 0
    const seen = { locked: 0, canceled: 0 }
    const problems: string[] = []
    const sleep = (ms: number): Promise<void> => new Promise((resolve) => void clock.after(ms, resolve))

    const run = async (lease: LeaseId): Promise<void> => {
      // With a single lease, each client stays with its member.
      const site = sites[random.below(sites.length)]!
      for (let turn = 0; turn < 30; turn++) {
        await sleep(random.below(20))
        const gone = new AbortController()
        const patience = random.below(3) === 0 ? undefined : clock.after(random.below(60), () => gone.abort())
        try {
          const { key } = await site.lock('m', lease, gone.signal)
          patience?.cancel()
          if (holder !== undefined) problems.push(`${holder} and ${lease} hold the lock`)
          holder = String(lease)
          const createdAt = await site.createRevision(key)
          if (createdAt <= lastCreatedAt)
            problems.push(`the key of revision ${createdAt} after that of ${lastCreatedAt}`)
          lastCreatedAt = createdAt
          seen.locked++
          await sleep(random.below(15))
          holder = undefined
          await site.unlock(key)
        } catch (error) {
          if (!(error instanceof CallFailed) || error.message !== 'context canceled') throw error
          seen.canceled++
        }
      }
    }
    await cluster.drive(Promise.all(ids.map(run)), 600_000)
    await clock.advance(100)
    t.same(problems, [], `seed ${seed}`)
    t.same(await cluster.drive(sites[0]!.keys()), [], `seed ${seed}: no key is left`)
    if (hasFixedSeeds()) t.ok(seen.locked > 20 && seen.canceled > 20, `${seen.locked} locks, ${seen.canceled} canceled`)
  }
})

t.test('random clients while members are cut off: still one holder at a time, and no key is left', async (t) => {
  const seen = { locked: 0, canceled: 0, failed: 0 }
  for (const seed of seedsToRun(5, [71_605_774])) {
    const random = seededRandom(seed)
    const { cluster, clock, sites, leases } = await setUp('a', 'b', 'c')
    const ids = await leases(5)
    const sleep = (ms: number): Promise<void> => new Promise((resolve) => void clock.after(ms, resolve))
    const problems: string[] = []
    let holder: string | undefined
    let isOver = false

    const hold = async (site: Site, lease: LeaseId, signal?: AbortSignal): Promise<void> => {
      const { key } = await site.lock('m', lease, signal)
      if (holder !== undefined) problems.push(`${holder} and ${lease} hold the lock`)
      holder = String(lease)
      seen.locked++
      await sleep(random.below(300))
      holder = undefined
      while ((await failureOf(site.unlock(key))) !== undefined) await sleep(100)
    }
    const run = async (lease: LeaseId): Promise<void> => {
      const site = sites[random.below(sites.length)]!
      for (let turn = 0; turn < 25; turn++) {
        const gone = new AbortController()
        if (random.below(2) === 0) clock.after(random.below(3000), () => gone.abort())
        const failure = await failureOf(hold(site, lease, gone.signal))
        if (failure === 'context canceled') seen.canceled++
        else if (failure !== undefined) seen.failed++
        await sleep(random.below(300))
      }
      // A failed call may have left a key for the next one.
      while ((await failureOf(hold(site, lease))) !== undefined) await sleep(100)
    }
    const disturb = async (): Promise<void> => {
      while (!isOver) {
        await sleep(random.below(3000))
        const { node } = sites[random.below(sites.length)]!
        cluster.cut(node, ...sites.map((site) => site.node).filter((other) => other !== node))
        await sleep(500 + random.below(15_000))
        cluster.heal()
      }
    }
    const disturbed = disturb()
    await cluster.drive(Promise.all(ids.map(run)), 3_600_000)
    isOver = true
    await cluster.drive(disturbed)
    await clock.advance(20_000)
    t.same(problems, [], `seed ${seed}`)
    t.same(await cluster.drive(sites[0]!.keys()), [], `seed ${seed}: no key is left`)
  }
  if (hasFixedSeeds()) t.ok(seen.locked > 20 && seen.canceled > 5 && seen.failed > 5, JSON.stringify(seen))
})

/** Returns undefined on success. */
const failureOf = (call: Promise<unknown>): Promise<string | undefined> =>
  call.then(
    () => undefined,
    (error: unknown) => {
      if (error instanceof CallFailed) return error.status.message
      throw error
    },
  )
