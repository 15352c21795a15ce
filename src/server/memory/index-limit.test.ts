import t from 'tap'
import { matches } from '#support/match.ts'
import { Code, type Status } from '../../env/index.ts'
import { MetricsRegistry } from '../../telemetry/metrics/index.ts'
import { runStepsToEnd } from '../../core/mvcc/index.ts'
import { etcdserverpb as pb } from '../../proto/index.ts'
import { IndexLimit } from './index-limit.ts'
import { bytes, make, recordingLogger } from '#support/server.ts'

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
  return steps && runStepsToEnd(steps)
}

const open = () => {
  const size = { bytes: 0, heapBytes: 0 }
  const { logger, lines } = recordingLogger()
  const limit = new IndexLimit({
    source: () => 'flag',
    bytesMax: () => ({ bytes: 100 * MIB, heapBytes: 70 * MIB }),
    size: () => size,
    isLive: (key) => key === 'old',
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
  t.same(refusedAt(111), ['create', 'nestedCreate', 'update', 'txnUpdate', 'grant'])
  t.same(refusedAt(10), [])
  t.same(
    lines.map(({ level }) => level),
    ['warn', 'error', 'error', 'info'],
  )
})

void t.test("names V8's heap when that is the limit", async (t) => {
  const { refusalOf, refusedAt } = open()
  t.same(refusedAt(75, 71), ['create', 'nestedCreate'])
  t.match(refusalOf('create')?.message, /takes 71MiB of 70MiB; .*restart .*--max-old-space-size/)
})

void t.test("a full index accepts the transaction before Kubernetes' compaction, at a bounded rate", async (t) => {
  const { limit, refusedAt } = open()
  const passes = (value: string, ...others: string[]): boolean => {
    const puts = [make(pb.PutRequest, { key: bytes('compact_rev_key'), value: bytes(value) }), ...others.map(putOf)]
    const txn = make(pb.TxnRequest, { success: puts.map((requestPut) => make(pb.RequestOp, { requestPut })) })
    return decide(limit, make(pb.InternalRaftRequest, { txn })) === undefined
  }
  for (const mib of [100, 500]) {
    refusedAt(mib)
    t.same([passes('1'.repeat(21)), passes('123', 'new')], [false, false], 'and nothing with it')
    t.same(
      [1, 2, 3, 4].map(() => passes('123')),
      [true, true, true, false],
    )
  }
})

void t.test('an empty index without any memory is full', async (t) => {
  const { logger, lines } = recordingLogger()
  const limit = new IndexLimit({
    source: () => 'flag',
    bytesMax: () => ({ bytes: 0, heapBytes: MIB }),
    size: () => ({ bytes: 0, heapBytes: 0 }),
    isLive: () => false,
    logger,
    metrics: new MetricsRegistry(new Map()),
  })
  limit.check()
  t.match(limit.refusal?.message, /no memory for new keys:/)
  matches(t, lines, [{ level: 'error', message: /new keys are refused/ }])
})

void t.test('lists a problem from 80 % on, until refusals take its place', async (t) => {
  const { limit, refusedAt } = open()
  const problems = [79, 85, 100, 90, 10].map((mib) => (refusedAt(mib), limit.problems))
  matches(t, problems, [[], [{ name: 'key-index-low', text: /85 %.*; compact/ }], [], [{ text: /90 %/ }], []])
})
