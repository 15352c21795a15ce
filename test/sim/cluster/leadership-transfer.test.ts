// Writes through every member while the leadership moves: no write is lost with the old leader, and none is applied
// twice.
//
// Runs: quick, computing
import { hasFixedSeeds, seededRandom, seedsToRun } from '#support/base.ts'
import { MEMBER } from '#src/env/index.ts'
import t from 'tap'
import { NO_INDEX, NO_TERM, keyOf } from '#src/base/index.ts'
import { errors, etcdserverpb, raftpb } from '#src/proto/index.ts'
import { type ClusterNode, SimCluster } from './cluster.ts'

t.setTimeout(0)

const { MsgApp, MsgHeartbeat, MsgProp } = raftpb.MessageType

interface Write {
  readonly key: string
  readonly startedMs: number
  endedMs: number | undefined
  answer: string | undefined
}

const booted = async (delayMs: SimCluster['delayMs'] = () => 0) => {
  const cluster = new SimCluster()
  cluster.delayMs = delayMs
  await cluster.boot('a', 'b', 'c')
  await cluster.clock.advance(9000)
  return { cluster, clock: cluster.clock, leader: cluster.leader!, followers: cluster.followers }
}

/** Writes continuously, a new key each time. */
class Load {
  readonly writes: Write[] = []
  readonly #cluster: SimCluster
  readonly #timer: { cancel(): void }

  constructor(cluster: SimCluster, everyMs: number, nodes: () => readonly ClusterNode[]) {
    this.#cluster = cluster
    this.#timer = cluster.clock.every(everyMs, () => nodes().forEach((node) => this.put(node)))
  }

  put({ member }: ClusterNode): void {
    const { clock } = this.#cluster
    const write: Write = {
      key: `k${this.writes.length}`,
      startedMs: clock.monotonicMs(),
      endedMs: undefined,
      answer: undefined,
    }
    this.writes.push(write)
    const request = new etcdserverpb.InternalRaftRequest()
    request.put = new etcdserverpb.PutRequest()
    request.put.key = Buffer.from(write.key)
    const end = (answer: string): void => {
      write.endedMs = clock.monotonicMs()
      write.answer = answer
    }
    member.propose(request, MEMBER, {
      onApplied: ({ status }) => end(status?.message ?? 'ok'),
      onFailed: ({ message }) => end(message),
    })
  }

  stop(): void {
    this.#timer.cancel()
  }

  get slowestMs(): number {
    return Math.max(...this.writes.map(({ startedMs, endedMs }) => (endedMs ?? Infinity) - startedMs))
  }

  answers(): string[] {
    return [...new Set(this.writes.map(({ answer }) => answer ?? 'none'))].sort()
  }
}

/** Returns writes that were applied more than once, and acknowledged ones that are missing. */
const wrongIn = ({ state }: ClusterNode, writes: readonly Write[]): string[] => {
  const wrong: string[] = []
  for (const { key, answer } of writes) {
    const version = versionOf(state, key)
    if (version > 1 || (answer === 'ok' && version !== 1)) wrong.push(`${key} ${answer}: version ${version}`)
  }
  return wrong
}

const versionOf = (state: ClusterNode['state'], name: string): number =>
  state.store.lookup(keyOf(Buffer.from(name)))?.version ?? 0

t.test('a leadership transfer delays the writes of all members by less than 300 ms', async (t) => {
  const { cluster, clock, leader, followers } = await booted()
  // Latency of a real disk and network.
  cluster.delayMs = () => 3
  const load = new Load(cluster, 5, () => [...cluster.nodes.values()])
  await clock.advance(500)
  await cluster.drive(leader.member.handOver())
  await clock.advance(1000)
  load.stop()
  await clock.advance(100)
  t.same(load.answers(), ['ok'])
  t.ok(load.slowestMs < 300, `${load.slowestMs} ms`)
  t.same(wrongIn(followers[0]!, load.writes), [])
  t.ok(load.writes.length > 800)
})

t.test('a removed leader transfers its leadership too', async (t) => {
  const { cluster, clock, leader, followers } = await booted()
  const load = new Load(cluster, 5, () => followers)
  await clock.advance(100)
  t.equal((await cluster.drive(followers[0]!.member.cluster.remove(leader.member.id))).kind, 'ok')
  await clock.advance(1000)
  load.stop()
  await clock.advance(100)
  t.same(load.answers(), ['ok'])
  t.ok(load.slowestMs < 300, `${load.slowestMs} ms`)
  t.same(wrongIn(followers[0]!, load.writes), [])
  await cluster.stop(leader)
})

t.test('writes that arrive during a failed transfer succeed afterwards', async (t) => {
  const { cluster, clock, leader, followers } = await booted()
  const [target, other] = followers
  cluster.delayMs = ({ type }) => (type === raftpb.MessageType.MsgTimeoutNow ? 60_000 : 0)
  const moving = leader.member.cluster.moveLeader(target!.member.id, new AbortController().signal)
  const load = new Load(cluster, 100, () => [other!, leader])
  await clock.advance(1500)
  load.stop()
  await clock.advance(100)
  t.equal(cluster.leader, leader)
  t.same(load.answers(), ['ok'])
  t.same(wrongIn(leader, load.writes), [])
  t.equal(await cluster.drive(moving), errors.timeoutLeaderTransfer)
})

t.test('when all members stop together, no call waits for a leader', async (t) => {
  const { cluster, clock } = await booted()
  const nodes = [...cluster.nodes.values()]
  const load = new Load(cluster, 20, () => nodes)
  await clock.advance(100)
  const stopping = nodes.map(async (node, i) => {
    await node.member.handOver()
    if (i > 0) await cluster.stop(node)
  })
  await clock.advance(4000)
  load.stop()
  t.ok(load.slowestMs <= 3500, `${load.slowestMs} ms`)
  t.same(load.answers(), ['etcdserver: server stopped', 'ok'])
  await cluster.drive(Promise.all(stopping))
  t.same(wrongIn(nodes[0]!, load.writes), [])
  await cluster.stop(nodes[0]!)
})

/** Behaves like release 0.1.0, whose leaders accept proposals of any term and do not report the term. */
const forgetBinding = (message: raftpb.Message): void => {
  if (message.type === MsgApp || message.type === MsgHeartbeat) message.rejectHint = NO_INDEX
  if (message.type === MsgProp) message.logTerm = NO_TERM
}

for (const release of ['this release', 'an earlier release'])
  t.test(`late messages, lost links and new leaders, those of ${release}: no write happens twice`, async (t) => {
    let acknowledged = 0
    let again = 0
    for (const seed of seedsToRun(2)) {
      const random = seededRandom(seed)
      const seen = new Set<string>()
      const { cluster, clock } = await booted((message) => {
        if (release !== 'this release') forgetBinding(message)
        if (message.type !== MsgProp) return random.below(5)
        for (const { data } of message.entries) {
          const text = Buffer.from(data).toString('latin1')
          if (seen.has(text)) again++
          seen.add(text)
        }
        // Long enough for two elections.
        return random.chance(80) ? random.below(20) : random.below(5000)
      })
      const load = new Load(cluster, 50, () => [...cluster.nodes.values()])
      for (let step = 0; step < 12; step++) {
        const leader = cluster.leader
        if (leader !== undefined) {
          if (random.chance(50)) void leader.member.handOver()
          else cluster.cut(leader, ...cluster.followers)
        }
        await clock.advance(random.below(2500))
        cluster.heal()
        await clock.advance(random.below(1000))
      }
      load.stop()
      await clock.advance(15_000)
      for (const node of cluster.nodes.values()) t.same(wrongIn(node, load.writes), [], `seed ${seed}`)
      acknowledged += load.writes.filter(({ answer }) => answer === 'ok').length
      for (const { server } of cluster.nodes.values()) void server.close()
      await clock.advance(20_000)
    }
    if (hasFixedSeeds()) t.ok(acknowledged > 1000, `${acknowledged} acknowledged`)
    if (release === 'this release' && hasFixedSeeds()) t.ok(again > 0, `${again} proposals were made again`)
  })
