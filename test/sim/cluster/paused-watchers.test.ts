// A watcher whose client pauses while the history is compacted, in a cluster.
//
// Runs: quick, computing
import t from 'tap'
import { COMPACTION_POSTPONE_MS } from '#src/core/mvcc/compaction/postponed-compactions.ts'
import { MEMBER } from '#src/env/index.ts'
import type { MeasuredDiskSpace } from '#src/member/space-guard.ts'
import { etcdserverpb as pb } from '#src/proto/index.ts'
import { bytes, make } from '#support/api/grpc.ts'
import { createRequest, readEvent, TestSink } from '#support/core/mvcc/watch.ts'
import { proposeAsMember } from '#support/member.ts'
import { type ClusterNode, type ClusterSettings, SimCluster } from './cluster.ts'

const PUTS = 20
const VALUE_BYTES = 50_000
const ORIGIN = { metadata: new Map<string, string>(), peer: 'test', deadlineMs: undefined }
/** Far less than any grace. */
const AT_ONCE_MS = 500

/** The first member has a watcher that has read nothing of 1 MB, all of which a physical compaction has removed. */
async function paused(settings: ClusterSettings = {}, names = ['a']) {
  const cluster = new SimCluster(settings)
  const nodes = await cluster.boot(...names)
  const node = nodes[0]!
  const { member, state } = node
  const sink = new TestSink(VALUE_BYTES)
  const watch = member.openWatch(sink, MEMBER)
  watch.onRequest(make(pb.WatchRequest, { createRequest: createRequest({ on: 'k', prevKv: true }) }))
  const put = async (count: number): Promise<void> => {
    const request = make(pb.PutRequest, { key: bytes('k'), value: new Uint8Array(VALUE_BYTES) })
    for (let i = 0; i < count; i++)
      await cluster.drive(proposeAsMember(member, make(pb.InternalRaftRequest, { put: request })))
  }
  const compact = async (): Promise<void> => {
    const request = make(pb.CompactionRequest, { revision: member.revision, physical: true })
    const call = node.server.channel!.unary(pb.KVService, pb.KVService.methods.compact, request, { origin: ORIGIN })
    await cluster.drive(call, AT_ONCE_MS)
  }
  /** Reads on. Returns the number of events that have their previous value or need none, or `compacted`. */
  const resume = async (): Promise<number | 'compacted'> => {
    let count = 0
    for (let responses = sink.read(); responses.length > 0; responses = sink.read()) {
      if (responses.some(({ compactRevision }) => compactRevision > 0)) return 'compacted'
      const events = responses.flatMap(({ events }) => events.map(readEvent))
      count += events.filter(({ revision, prevKv }) => revision === 2 || prevKv !== undefined).length
      watch.drained()
      await cluster.clock.advance(200)
    }
    return count
  }
  await put(PUTS)
  await compact()
  const isFreed = (): boolean => state.store.inUseBytes < 4 * VALUE_BYTES
  return { cluster, clock: cluster.clock, nodes, node, put, compact, resume, isFreed }
}

t.test('it gets everything after two compactions, whose hashes equal those of the other members', async (t) => {
  const { cluster, clock, nodes, node, put, compact, resume, isFreed } = await paused({}, ['a', 'b', 'c'])
  const hashesAgree = async (revision: number): Promise<boolean> => {
    await clock.advance(AT_ONCE_MS)
    const hashes = await cluster.drive(Promise.all(nodes.map(({ member }) => member.hashKv(revision))), AT_ONCE_MS)
    return hashes[0]!.kind === 'ok' && new Set(hashes.map((hash) => JSON.stringify(hash))).size === 1
  }
  t.ok(await hashesAgree(node.member.revision))
  await put(PUTS)
  await compact()
  t.ok((await hashesAgree(node.member.revision)) && (await hashesAgree(0)))
  t.notOk(isFreed())
  t.equal(await resume(), 2 * PUTS)
  t.ok(isFreed())
  t.ok((await hashesAgree(node.member.revision)) && (await hashesAgree(0)))
})

t.test('it is canceled when its time is over', async (t) => {
  const { clock, resume, isFreed } = await paused()
  clock.tick(COMPACTION_POSTPONE_MS.roomy - 3 * AT_ONCE_MS)
  await clock.advance(AT_ONCE_MS)
  t.notOk(isFreed())
  await clock.advance(3 * AT_ONCE_MS)
  t.same([isFreed(), await resume()], [true, 'compacted'])
})

t.test('a restart completes the compaction', async (t) => {
  const { cluster, clock, node } = await paused()
  const hashOf = async ({ member }: ClusterNode): Promise<unknown> => cluster.drive(member.hashKv(0))
  const before = await hashOf(node)
  await cluster.stop(node)
  const again = await cluster.restart(node)
  await cluster.drive(again.open())
  await clock.advance(AT_ONCE_MS)
  t.same([await hashOf(again), again.state.store.inUseBytes < 4 * VALUE_BYTES], [before, true])
})

for (const method of ['defragment', 'hash'] as const) {
  t.test(`${method} takes the history from it`, async (t) => {
    const { cluster, node, resume, isFreed } = await paused()
    await cluster.drive<unknown>(node.member[method](), COMPACTION_POSTPONE_MS.short + AT_ONCE_MS)
    t.same([isFreed(), await resume()], [true, 'compacted'])
  })
}

t.test('its history yields to writers that near the quota', async (t) => {
  const { node, put, resume } = await paused({ flags: [`--quota-backend-bytes=${2 * PUTS * VALUE_BYTES}`] })
  await put(1.5 * PUTS)
  t.same([node.member.revision, node.state.alarms.list(), await resume()], [1 + 2.5 * PUTS, [], 'compacted'])
})

t.test('its history yields when the key index is short of memory', async (t) => {
  let isShort = false
  const { clock, resume, isFreed } = await paused({ parts: { guards: { key_index: { isShort: () => isShort } } } })
  await clock.advance(2 * COMPACTION_POSTPONE_MS.short)
  t.notOk(isFreed())
  isShort = true
  await clock.advance(AT_ONCE_MS)
  t.same([isFreed(), await resume()], [true, 'compacted'])
})

t.test('its history yields before the disk is low', async (t) => {
  let roomBytes = 1e9
  const disk: MeasuredDiskSpace = {
    unitBytes: VALUE_BYTES,
    isLogTight: false,
    logWrittenUnits: 0,
    storeWrittenBytes: 0,
    noteUnflushed: () => undefined,
    roomBytes: () => roomBytes,
    reserveTombstones: () => undefined,
    shortage: () => ({ path: '', 'free-bytes': 0, 'reserve-bytes': 0, 'needed-bytes': 0 }),
    isContested: async () => false,
    measure: async () => undefined,
    refill: async () => undefined,
  }
  const { clock, node, put, resume } = await paused({ parts: { disk } })
  await put(PUTS)
  await clock.advance(2 * COMPACTION_POSTPONE_MS.short)
  t.ok(node.state.store.inUseBytes > 2 * PUTS * VALUE_BYTES)
  roomBytes = PUTS * VALUE_BYTES
  await clock.advance(AT_ONCE_MS)
  t.ok(node.state.store.inUseBytes < 1.5 * PUTS * VALUE_BYTES)
  t.same([node.state.alarms.list(), await resume()], [[], 'compacted'])
})
