// The lines of entries that are too large for one turn, or whose call is answered in a later one.
import t from 'tap'
import { type Index, NO_LEASE } from '../../base/index.ts'
import { seededRandom } from '#support/base.ts'
import { noMetrics, silentLogger } from '../../env/index.ts'
import { HandClock } from '#support/env.ts'
import { runStepsToEnd } from '../../core/mvcc/index.ts'
import { commit, key, MemoryBackend, openStore, sweep, value } from '#support/core/mvcc.ts'
import { matches } from '#support/match.ts'
import { etcdserverpb as pb, raftpb } from '../../proto/index.ts'
import { ChangeAttributor, type ChangeAttributorParts, type ProposingCall } from './change-attributor.ts'
import { keyText } from './key-text.ts'
import { LineQueue } from './line-queue.ts'
import { ascii } from './line-writer.ts'
import type { AuditLine } from './line.ts'
import { OK } from './outcome.ts'
import { AuditRecorder } from './recorder.ts'
import { RefusalLogLimiter } from './refusals.ts'

const BUFFER_BYTES = 300_000
const keysOf = (count: number, length: number): string[] =>
  Array.from({ length: count }, (_, i) => `k${10_000 + i}`.padEnd(length, 'x'))

async function setUp(keys: readonly string[], prefixes: string[] = []) {
  const clock = new HandClock({ turns: 'process' })
  const backend = new MemoryBackend()
  const store = await openStore(backend)
  const output = { text: '', isStalled: false }
  const write = async (blocks: readonly Uint8Array[]): Promise<number> => {
    const bytes = blocks[0]!
    await (output.isStalled ? new Promise(() => undefined) : clock.yieldTurn())
    output.text += Buffer.from(bytes).toString()
    return bytes.length
  }
  const env = { clock, logger: silentLogger, metrics: noMetrics }
  const queue = new LineQueue({ write, close: async () => undefined }, 'm', BUFFER_BYTES, env)
  const recorder = new AuditRecorder(
    { kinds: ['write'], prefixes: prefixes.map(key), readPercent: 100 },
    seededRandom(),
    queue,
    new RefusalLogLimiter(queue, BUFFER_BYTES, env),
  )
  const parts = { store, clock, openedLog: { recovered: { entries: [] } }, membership: { members: () => [] } }
  const attributor = new ChangeAttributor(parts as unknown as ChangeAttributorParts, recorder)
  const filling = store.beginWrite()
  for (const name of keys) filling.put(key(name), value('v'), NO_LEASE)
  filling.end()
  await commit(store, backend)
  store.onCommit(attributor)

  const deleteRange = Object.assign(new pb.DeleteRangeRequest(), { key: value('k'), rangeEnd: value('l') })
  const header = Object.assign(new pb.RequestHeader(), { id: 7n, username: 'alice' })
  const data = pb.InternalRaftRequestCodec.encode(Object.assign(new pb.InternalRaftRequest(), { header, deleteRange }))
  const response = new pb.DeleteRangeResponse()
  return {
    clock,
    backend,
    store,
    output,
    attributor,
    /** Applies the deletion of all keys in the turn after its batch began. */
    async apply(): Promise<void> {
      attributor.onBatch([Object.assign(new raftpb.Entry(), { index: 5, data })])
      const txn = store.beginWrite()
      runStepsToEnd(txn.deleteSteps(key('k'), key('l'), () => undefined))
      await clock.yieldTurn()
      txn.end()
      attributor.onResult(5 as Index, { response, status: undefined, swept: undefined })
      await clock.yieldTurn()
    },
    answer(call: ProposingCall): void {
      const asked = { kind: 'write', head: ascii(',"call":"DeleteRange","via":"grpc"'), request: deleteRange } as const
      recorder.record(asked, OK, response, store.revision, attributor.claim(response, call))
    },
    async lines(): Promise<AuditLine[]> {
      await store.close()
      await queue.close()
      return output.text
        .split('\n')
        .slice(0, -1)
        .map((line) => JSON.parse(line) as AuditLine)
    },
  }
}

const deletedIn = (lines: readonly AuditLine[]): string => lines.flatMap(({ deleted = [] }) => deleted).join()

for (const [title, keys] of [
  ['very many keys', keysOf(5000, 200)],
  ['very long keys', keysOf(400, 3000)],
] as const) {
  t.test(`lists ${title} through a smaller buffer, although a compaction follows`, async (t) => {
    const rig = await setUp(keys, [keys.at(-1)!])
    await rig.apply()
    const txn = rig.store.beginWrite()
    txn.put(key('other'), value('v'), NO_LEASE)
    await sweep(rig.store, rig.backend, rig.store.compact(txn.end()).swept)
    const lines = await rig.lines()
    t.ok(deletedIn(lines) === keys.map(key).map(keyText).join(), 'all keys, in order')
    t.same(
      lines.map(({ via, user, revision, deletedCount, part = 1 }) => [via, user, revision, deletedCount, part]),
      lines.map((_, i) => ['log', 'alice', 3, keys.length, i + 1]),
    )
  })
}

t.test('a mass deletion outside the prefixes has no line', async (t) => {
  const rig = await setUp(keysOf(2000, 10), ['other'])
  await rig.apply()
  t.same(await rig.lines(), [])
})

for (const count of [3, 2000]) {
  t.test(`a call that is answered turns later has its ${count} deleted keys`, async (t) => {
    const rig = await setUp(keysOf(count, 10))
    const call = (rig.attributor.call = { id: undefined, changes: undefined })
    rig.attributor.onProposed(7n)
    rig.attributor.call = undefined
    await rig.apply()
    rig.answer(call)
    const lines = await rig.lines()
    matches(t, lines, [{ via: 'grpc', revisionBefore: 2, revision: 3 }])
    t.same([lines.length, deletedIn(lines)], [1, keysOf(count, 10).join()])
  })
}

t.test('an output that has stopped does not keep the store from closing', async (t) => {
  const rig = await setUp(keysOf(5000, 200))
  rig.output.isStalled = true
  await rig.apply()
  let isClosed = false as boolean
  const closed = rig.store.close().then(() => (isClosed = true))
  while (!isClosed && rig.clock.monotonicMs() < 60_000) {
    await rig.clock.yieldTurn()
    if (rig.clock.timers > 0) rig.clock.tick(100)
  }
  t.ok(rig.clock.monotonicMs() < 20_000)
  await closed
})
