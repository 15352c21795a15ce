// Three members in one process. One of them is in the middle of a large entry while it is read, committed, compacted,
// killed, deposed or overtaken by a snapshot. No client may ever see a part of that entry.
//
// Runs: computing
import t, { type Test } from 'tap'
import { StateMachine } from '#src/core/apply/index.ts'
import { make, op, request, stateOf } from '#support/core/apply.ts'
import type { LeaseId } from '#src/base/index.ts'
import { type SeededRandom, seededRandom, seedsToRun } from '#support/base.ts'
import { MEMBER } from '#src/env/index.ts'
import { quickClock } from '#support/env.ts'
import { Told } from '#support/member.ts'
import type { Steps } from '#src/core/mvcc/index.ts'
import { etcdserverpb } from '#src/proto/index.ts'
import { SimFileSystem } from '../support/sim-file-system.ts'
import { SimDirectories } from '../support/sim-directories.ts'
import { type ClusterNode, SimCluster } from './cluster/cluster.ts'

t.setTimeout(0)

/** More than listeners get as a list. */
const KEYS = 1500
const BIG_LEASE = 1n as LeaseId
const SHORT_LEASE = 2n as LeaseId
const ALL = { key: 'k/', rangeEnd: 'k0' }

const MEMORY = { proposalBytes: 50_000, logBytes: 50_000 }

const ENTRIES = {
  delete: () => request.delete({ ...ALL, prevKv: true }),
  revoke: () => request.revoke(BIG_LEASE),
  transaction: () => request.txn({ success: [op.put({ key: 'first' }), op.delete(ALL), op.put({ key: 'last' })] }),
}

const asText = (value: unknown): string =>
  JSON.stringify(value, (_, one: unknown) => (typeof one === 'bigint' ? `${one}` : one))

/** Returns the state machine, which a member does not show: it is the one that `applied` asks. */
function machineOf({ member }: ClusterNode): StateMachine {
  const original = Object.getOwnPropertyDescriptor(StateMachine.prototype, 'applied')!
  Object.defineProperty(StateMachine.prototype, 'applied', {
    get(this: StateMachine) {
      return this
    },
  })
  const machine = member.applied as unknown as StateMachine
  Object.defineProperty(StateMachine.prototype, 'applied', original)
  return machine
}

class Scene {
  readonly cluster: SimCluster
  readonly random: SeededRandom
  /** The member that stands in the middle of the entry. */
  held!: ClusterNode
  /** Revision before the entry. */
  revision = 0
  release = (): void => undefined

  constructor(seed: number) {
    const random = (this.random = seededRandom(seed))
    const newStores = (): SimDirectories =>
      new SimDirectories(new SimFileSystem({ random }), { clock: quickClock(), random })
    const flags = ['--snapshot-count=10', '--snapshot-catchup-entries=5']
    this.cluster = new SimCluster({ newStores, flags, options: { memory: MEMORY } })
  }

  get others(): ClusterNode[] {
    return [...this.cluster.nodes.values()].filter((node) => node !== this.held)
  }

  async fill(): Promise<void> {
    await this.cluster.boot('a', 'b', 'c')
    const { leader } = this.cluster
    await this.write(leader!, request.grant(BIG_LEASE, 1000))
    for (let from = 0; from < 2 * KEYS; from += 100) {
      const put = (i: number): etcdserverpb.RequestOp => op.put({ key: `k/${(from + i) % KEYS}`, lease: BIG_LEASE })
      await this.write(leader!, request.txn({ success: Array.from({ length: 100 }, (_, i) => put(i)) }))
    }
    this.revision = leader!.member.revision
  }

  async write(node: ClusterNode, one: etcdserverpb.InternalRaftRequest): Promise<string | undefined> {
    const told = new Told()
    node.member.propose(one, MEMBER, told)
    await this.cluster.clock.until(() => told.last !== undefined)
    return told.last
  }

  /** Proposes the entry, and stops `node` after a random number of its deletions until `release`. */
  async hold(node: ClusterNode, entry: keyof typeof ENTRIES, before?: etcdserverpb.InternalRaftRequest): Promise<void> {
    this.held = node
    const { store } = node.state
    const leftMax = KEYS - 1 - this.random.below(KEYS - 200)
    const gate = new Promise<void>((resolve) => (this.release = resolve))
    let isHeld = false
    function* holding(steps: Steps<void>): Steps<void> {
      for (const pause of steps) {
        yield pause
        if (isHeld || store.liveKeys > leftMax) continue
        isHeld = true
        yield gate
      }
    }
    const machine = machineOf(node)
    const apply = machine.apply.bind(machine)
    machine.apply = (one) => {
      const steps = apply(one)
      return steps && holding(steps)
    }
    const { member } = this.random.pick([...this.cluster.nodes.values()])
    for (const one of [before ?? [], ENTRIES[entry]()].flat()) member.propose(one, MEMBER, new Told())
    await this.cluster.clock.until(() => isHeld)
  }

  async count(node: ClusterNode): Promise<string> {
    const range = make(etcdserverpb.RangeRequest, { ...ALL, countOnly: true })
    const { count, header } = await this.cluster.drive(
      new Promise<etcdserverpb.RangeResponse>((onResult, onFailed) =>
        node.member.range(range, MEMBER, { onResult, onFailed }),
      ),
    )
    return `${count} keys at ${header!.revision}`
  }

  /** Waits until all members have applied the same entries, and compares them. */
  async compare(t: Test): Promise<void> {
    const { cluster } = this
    const nodes = [...cluster.nodes.values()]
    await cluster.clock.until(() => cluster.leader !== undefined)
    t.equal(await this.write(cluster.leader!, request.put({ key: 'end' })), 'ok')
    await cluster.clock.until(() =>
      nodes.every(({ member }) => member.applied.index === cluster.leader?.member.applied.index),
    )
    const states = new Set<string>()
    for (const node of nodes) {
      t.match(await this.count(node), /^0 keys/)
      states.add(asText([stateOf(node.state), await cluster.drive(node.state.store.hashKv(0))]))
      t.same(node.fatal, [])
    }
    t.equal(states.size, 1, 'the members have one state')
  }
}

const FAULTS: Record<string, (t: Test, scene: Scene, entry: keyof typeof ENTRIES) => Promise<void>> = {
  async 'a leader renews, stays healthy and in office, and its leases do not age'(t, scene, entry) {
    const { cluster } = scene
    const leader = cluster.leader!
    const { member } = leader
    await scene.hold(leader, entry, request.grant(SHORT_LEASE, 2))
    const { term } = member
    const [renewal, probe, reader, keys] = [
      new Told(),
      Object.assign(new Told(), { readsNoData: true }),
      new Told(),
      new Told(),
    ]
    member.leases.renew(BIG_LEASE, MEMBER, renewal)
    member.readBarrier(probe)
    member.readBarrier(reader)
    member.leases.timeToLive(BIG_LEASE, true, MEMBER, keys)
    await cluster.clock.advance(20)
    t.same([renewal.last, probe.last, reader.last, keys.last], ['ok 1000', 'ok', undefined, undefined])
    await cluster.clock.advance(5000)
    t.same([member.isLeader, member.term], [true, term])
    scene.release()
    await cluster.clock.advance(1000)
    t.equal(reader.last, 'ok', 'a linearizable read has waited for the entry')
    t.ok(leader.state.lessor.has(SHORT_LEASE), 'the time of the entry does not count')
    await cluster.clock.advance(2000)
    t.notOk(leader.state.lessor.has(SHORT_LEASE), 'the time after it does')
  },

  async 'commits and snapshots wait for the end of the entry'(t, scene, entry) {
    const { cluster, random } = scene
    await scene.hold(random.pick([...cluster.nodes.values()]), entry)
    const { member } = scene.held
    const download = async (): Promise<void> => {
      for await (const _ of member.snapshot(new AbortController().signal));
    }
    let done = 0
    const work = [member.commitBackend(), member.hash(), download()].map(async (one) => void (await one, done++))
    await cluster.clock.advance(1000)
    t.equal(done, 0)
    scene.release()
    await cluster.drive(Promise.all([...work, member.snapshotLog()]))
  },

  async 'a killed member has nothing of the entry, and replays it'(t, scene, entry) {
    const { cluster, random } = scene
    await scene.hold(random.pick([...cluster.nodes.values()]), entry)
    void scene.held.member.snapshotLog()
    await cluster.clock.advance(500)
    cluster.kill(scene.held)
    const again = await cluster.restart(scene.held)
    t.equal(again.state.store.liveKeys, KEYS)
    await cluster.drive(again.open())
  },

  async 'a member that is closed finishes the entry'(t, scene, entry) {
    const { cluster, random } = scene
    await scene.hold(random.pick([...cluster.nodes.values()]), entry)
    cluster.clock.after(3000, scene.release)
    await cluster.stop(scene.held)
    const again = await cluster.restart(scene.held)
    t.equal(await scene.count(again), `0 keys at ${scene.revision + 1}`)
    await cluster.drive(again.open())
  },

  async 'a compaction runs between the slices'(t, scene, entry) {
    const { cluster, random } = scene
    await scene.hold(random.pick([...cluster.nodes.values()]), entry, request.compact(scene.revision))
    await cluster.clock.advance(1000)
    t.equal(scene.held.state.store.counts.compactedRevisions, KEYS)
    t.equal(await scene.count(scene.held), `${KEYS} keys at ${scene.revision}`)
  },

  async 'the leader loses its office'(t, scene, entry) {
    const { cluster } = scene
    await scene.hold(cluster.leader!, entry)
    cluster.cut(scene.held, ...scene.others)
    await cluster.clock.until(() => cluster.leader !== undefined && cluster.leader !== scene.held)
    cluster.heal()
    await cluster.clock.until(() => !scene.held.member.isLeader)
    t.equal(await scene.count(scene.held), `${KEYS} keys at ${scene.revision}`)
  },

  async 'a follower is elected'(t, scene, entry) {
    const { cluster } = scene
    await scene.hold(cluster.followers[0]!, entry)
    const { member, state } = scene.held
    const other = cluster.followers.find((node) => node !== scene.held)!
    const old = cluster.leader!
    // Only the held member gets the newest entry, so only it can win.
    cluster.cut(other, old)
    await scene.write(old, request.put({ key: 'newest' }))
    cluster.cut(old, scene.held)
    await cluster.clock.until(() => member.isLeader)
    t.notOk(state.lessor.primary, 'it ends no lease before it has applied the earlier terms')
    cluster.heal()
  },

  async 'a follower takes no more entries than fit its memory'(t, scene, entry) {
    const { cluster } = scene
    await scene.hold(cluster.followers[0]!, entry)
    const value = 'v'.repeat(20_000)
    for (let i = 0; i < 30; i++) t.equal(await scene.write(cluster.leader!, request.put({ key: 'large', value })), 'ok')
    const { logBytes } = scene.held.member
    t.ok(logBytes < MEMORY.logBytes + 3 * MEMORY.proposalBytes + 2 * value.length, `${logBytes} bytes`)
  },

  async 'a snapshot of the leader waits for the end of the entry'(t, scene, entry) {
    const { cluster } = scene
    await scene.hold(cluster.followers[0]!, entry)
    const { held } = scene
    await scene.write(cluster.leader!, request.put({ key: 'queued' }))
    await cluster.clock.advance(200)
    cluster.cut(held, ...scene.others)
    for (let i = 0; i < 40; i++) await scene.write(cluster.leader!, request.put({ key: `later/${i}` }))
    cluster.heal()
    await cluster.clock.until(() => held.disk.log.log!.calls.some((call) => call.startsWith('install')))
    await cluster.clock.advance(1000)
    t.equal(await scene.count(held), `${KEYS} keys at ${scene.revision}`)
  },
}

for (const [name, fault] of Object.entries(FAULTS)) {
  t.test(name, async (t) => {
    for (const seed of seedsToRun(3)) {
      const scene = new Scene(seed)
      await scene.fill()
      await fault(t, scene, (['delete', 'revoke', 'transaction'] as const)[seed % 3]!)
      if (scene.cluster.nodes.get(scene.held.member.id) === scene.held) scene.release()
      await scene.compare(t)
    }
  })
}
