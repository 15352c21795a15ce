import t from 'tap'
import { Code, type Status } from '../env/index.js'
import { MetricsRegistry } from '../telemetry/metrics/index.js'
import { finish } from '../core/mvcc/index.js'
import { etcdserverpb as pb } from '../proto/index.js'
import { IndexLimit } from './index-limit.js'
import { bytes, make, recordingLogger } from '#support/server.js'

const MIB = 2 ** 20
const putOf = (key: string): pb.PutRequest => make(pb.PutRequest, { key: bytes(key) })
const elseOf = (op: Partial<pb.RequestOp>): pb.TxnRequest => make(pb.TxnRequest, { failure: [make(pb.RequestOp, op)] })
const REQUESTS: Record<string, Partial<pb.InternalRaftRequest>> = {
  create: { put: putOf('new') },
  nestedCreate: { txn: elseOf({ requestTxn: elseOf({ requestPut: putOf('new') }) }) },
  update: { put: putOf('old') },
  txnUpdate: { txn: elseOf({ requestPut: putOf('old') }) },
  grant: { leaseGrant: new pb.LeaseGrantRequest() },
  delete: { deleteRange: new pb.DeleteRangeRequest() },
  txnDelete: { txn: elseOf({ requestDeleteRange: new pb.DeleteRangeRequest() }) },
  revoke: { leaseRevoke: new pb.LeaseRevokeRequest() },
  compact: { compaction: new pb.CompactionRequest() },
}

const decide = (limit: IndexLimit, request: pb.InternalRaftRequest): Status | undefined => {
  const steps = limit.admit(request)
  return steps && finish(steps)
}

const open = () => {
  const size = { bytes: 0, heapBytes: 0 }
  const { logger, lines } = recordingLogger()
  const limit = new IndexLimit({
    bytesMax: { bytes: 100 * MIB, heapBytes: 70 * MIB },
    size: () => size,
    liveKeys: () => 600_000,
    *countSteps(key, end) {
      if (end === undefined) return Number(key === 'old')
      for (let left = Number(key); left > 0; left -= 1000) yield
      return Number(key)
    },
    logger,
    metrics: new MetricsRegistry(new Map()),
  })
  const refusalOf = (name: string) => decide(limit, make(pb.InternalRaftRequest, REQUESTS[name]))
  const refusedAt = (mib: number, heapMib = 0): string[] => {
    Object.assign(size, { bytes: mib * MIB, heapBytes: heapMib * MIB })
    limit.check()
    return Object.keys(REQUESTS).filter((name) => refusalOf(name) !== undefined)
  }
  return { limit, lines, refusalOf, refusedAt }
}

void t.test('warns, refuses new keys, then all growth, and admits them again', async (t) => {
  const { lines, refusalOf, refusedAt } = open()
  t.same([refusedAt(79), lines], [[], []])
  t.same([refusedAt(80), refusedAt(99)], [[], []])
  t.same(refusedAt(100), ['create', 'nestedCreate'])
  t.equal(refusalOf('create')?.code, Code.resourceExhausted)
  t.match(refusalOf('create')?.message, /key index takes 100MiB of 100MiB; compact .* --quorate-memory-limit$/)
  t.same(refusedAt(99), ['create', 'nestedCreate'], 'does not flap')
  t.same(refusedAt(150), ['create', 'nestedCreate', 'update', 'txnUpdate', 'grant'])
  t.same(refusedAt(10), [])
  t.same(
    lines.map(({ level }) => level),
    ['warn', 'error', 'error', 'info'],
  )
})

void t.test("names V8's heap when that is the limit", async (t) => {
  const { refusalOf, refusedAt } = open()
  t.same(refusedAt(75, 71), ['create', 'nestedCreate'])
  t.match(refusalOf('create')?.message, /takes 71MiB of 70MiB; .*--max-old-space-size/)
})

void t.test('refuses a deletion whose tombstones would not fit, but never a small one', async (t) => {
  const { limit, refusedAt } = open()
  const deleteOf = (keys: number) => make(pb.DeleteRangeRequest, { key: bytes(String(keys)), rangeEnd: bytes('z') })
  const refusalOf = (request: Partial<pb.InternalRaftRequest>) => decide(limit, make(pb.InternalRaftRequest, request))
  refusedAt(70)
  t.equal(refusalOf({ deleteRange: deleteOf(600_000) }), undefined)
  refusedAt(95)
  t.match(refusalOf({ deleteRange: deleteOf(600_000) })?.message, /600000 keys at once.*at most 524288 keys, compact/)
  const half = make(pb.RequestOp, { requestDeleteRange: deleteOf(300_000) })
  t.equal(refusalOf({ txn: make(pb.TxnRequest, { success: [half] }) }), undefined)
  t.equal(refusalOf({ txn: make(pb.TxnRequest, { success: [half, half] }) })?.code, Code.resourceExhausted)
  const pauses = [...limit.admit(make(pb.InternalRaftRequest, { deleteRange: deleteOf(600_000) }))!]
  t.ok(pauses.length >= 600, 'the count pauses where the index does')
  refusedAt(500)
  t.equal(refusalOf({ deleteRange: deleteOf(20_000) }), undefined)
})
