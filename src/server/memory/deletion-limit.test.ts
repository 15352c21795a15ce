import t from 'tap'
import { runStepsToEnd } from '../../core/mvcc/index.ts'
import { Code, MEMBER } from '../../env/index.ts'
import { errors, etcdserverpb as pb } from '../../proto/index.ts'
import { DeletionLimit } from './deletion-limit.ts'
import { MemoryBackend, key, openStore, value } from '#support/core/mvcc.ts'
import { matches } from '#support/match.ts'
import { NO_LEASE } from '../../base/index.ts'
import { bytes, make } from '#support/server.ts'

const nameOf = (i: number): string => `k${String(i).padStart(4, '0')}`
const upTo = (end: number): pb.DeleteRangeRequest =>
  make(pb.DeleteRangeRequest, { key: bytes('k'), rangeEnd: bytes(nameOf(end)) })

t.test('a range whose tombstones do not fit into memory is refused, with a number of keys that fit', async (t) => {
  const store = await openStore(new MemoryBackend())
  const txn = store.beginWrite()
  for (let i = 0; i < 2000; i++) txn.put(key(nameOf(i)), value(''), NO_LEASE)
  txn.end()
  // A tombstone of these keys has 30 bytes, and takes 45 on its way to the disk.
  const claims: number[] = []
  const memory = {
    deletionBytesMax: 2000 * 45,
    freeBytes: 2000 * 45,
    *deletionClaimSteps(n: number) {
      yield void claims.push(n)
    },
  }
  let isDenied = false
  function* denialSteps() {
    yield
    return isDenied ? errors.permissionDenied : undefined
  }
  const limit = new DeletionLimit({ store, memory, disk: undefined, denialSteps })
  const check = (request: Partial<pb.InternalRaftRequest>) => limit.check(make(pb.InternalRaftRequest, request), MEMBER)
  t.equal(check({ deleteRange: upTo(2000) }), undefined, 'nothing is counted while all keys fit')

  memory.freeBytes = 0
  t.equal(
    runStepsToEnd(check({ deleteRange: upTo(2000) })!),
    undefined,
    'memory that others have taken refuses nothing',
  )
  t.same(claims, [2000 * 45])
  isDenied = true
  runStepsToEnd(check({ deleteRange: upTo(2000) })!)
  t.equal(claims.length, 1, 'a caller without the permission claims nothing')
  isDenied = false

  memory.deletionBytesMax = 1000 * 45
  t.equal(runStepsToEnd(check({ deleteRange: upTo(1000) })!), undefined)
  t.same(runStepsToEnd(check({ deleteRange: upTo(1001) })!), {
    code: Code.resourceExhausted,
    message:
      'etcdserver: no memory to delete 1001 keys at once: the key index is nearly full; delete at most 500 keys, and repeat',
  })
  const half = make(pb.RequestOp, { requestDeleteRange: upTo(600) })
  matches(t, runStepsToEnd(check({ txn: make(pb.TxnRequest, { success: [half, half] }) })!), {
    code: Code.resourceExhausted,
  })
  const nested = make(pb.RequestOp, { requestTxn: make(pb.TxnRequest, { failure: [half, half] }) })
  matches(t, runStepsToEnd(check({ txn: make(pb.TxnRequest, { success: [nested] }) })!), {
    code: Code.resourceExhausted,
  })
  t.equal(check({ deleteRange: make(pb.DeleteRangeRequest, { key: bytes(nameOf(1)) }) }), undefined)
  memory.deletionBytesMax = 0
  t.equal(runStepsToEnd(check({ deleteRange: upTo(100) })!), undefined, 'some keys may always go')
})
