import t from 'tap'
import { NO_LEASE } from '../base/index.ts'
import { ANONYMOUS, type LabelledMetrics, noMetrics } from '../env/index.ts'
import type { Store } from '../core/mvcc/index.ts'
import { MemoryBackend, key, openStore, value } from '#support/core/mvcc.ts'
import { HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'
import { errors, etcdserverpb } from '../proto/index.ts'
import { Reads } from './reads.ts'

const range = (from: string, end = '', revision = 0): etcdserverpb.RangeRequest => {
  const made = new etcdserverpb.RangeRequest()
  made.key = Buffer.from(from)
  made.rangeEnd = Buffer.from(end)
  made.revision = revision
  return made
}

const txnOf = (...ranges: etcdserverpb.RangeRequest[]): etcdserverpb.TxnRequest => {
  const txn = new etcdserverpb.TxnRequest()
  txn.success = ranges.map((requestRange) => Object.assign(new etcdserverpb.RequestOp(), { requestRange }))
  return txn
}

const withKeys = async (count: number) => {
  const clock = new HandClock({ turns: 'process' })
  const store = await openStore(new MemoryBackend(), { clock })
  const put = (name: string): void => {
    const txn = store.beginWrite()
    txn.put(key(name), value('v'), NO_LEASE)
    txn.end()
  }
  for (let i = 0; i < count; i++) put(`k${i}`)
  return { clock, store, put }
}

const permissions = { checkRead: () => undefined }
const readsOf = (store: Store, metrics: LabelledMetrics = noMetrics): Reads =>
  new Reads({ store, permissions, metrics, clock: new HandClock() })

const told = () => {
  const answers: (etcdserverpb.TxnResponse | etcdserverpb.RangeResponse | string)[] = []
  return {
    answers,
    onResult: (response: etcdserverpb.TxnResponse | etcdserverpb.RangeResponse) => void answers.push(response),
    onFailed: ({ message }: { readonly message: string }) => void answers.push(message),
  }
}

t.test("a range returns the store's revision, or the reason for its refusal", async (t) => {
  const { store } = await withKeys(5)
  store.compact(4)
  const seen: string[] = []
  const metrics: LabelledMetrics = {
    ...noMetrics,
    histograms: () => (success) => ({ observe: () => void seen.push(success ?? '') }),
  }
  for (const [revision, expected] of [
    [0, undefined],
    [-7, undefined],
    [4, undefined],
    [3, errors.compacted.message],
    [7, errors.futureRevision.message],
  ] as const) {
    const waiter = told()
    readsOf(store, metrics).range(range('k', '\0', revision), ANONYMOUS, waiter)
    if (expected === undefined) matches(t, waiter.answers, [{ header: { revision: 6 }, count: revision === 4 ? 3 : 5 }])
    else t.same(waiter.answers, [expected])
  }
  t.same(seen, ['true', 'true', 'true', 'false', 'false'])
})

t.test('a read-only transaction evaluates its compares and sets headers and revisions like any other', async (t) => {
  const { store } = await withKeys(5)
  const read = (txn: etcdserverpb.TxnRequest) => {
    const waiter = told()
    readsOf(store).txn(txn, ANONYMOUS, waiter)
    return waiter.answers
  }
  matches(t, read(txnOf(range('k0'), range('k', '\0', 3))), [
    {
      header: { revision: 6 },
      succeeded: true,
      responses: [
        { responseRange: { header: { revision: 6 }, count: 1 } },
        { responseRange: { header: { revision: 6 }, count: 2 } },
      ],
    },
  ])
  matches(t, read(txnOf()), [{ header: { revision: 6 }, succeeded: true, responses: [] }])
  matches(t, read(txnOf(range('k0', '', -1))), [{ responses: [{ responseRange: { count: 1 } }] }])
  t.same(read(txnOf(range('k0', '', -5))), [errors.compacted.message])
  t.same(read(txnOf(range('k0', '', 9), range('k0', '', -5))), [errors.futureRevision.message], 'the first decides')
  const guarded = txnOf(range('k0'))
  guarded.compare = [Object.assign(new etcdserverpb.Compare(), { key: Buffer.from('no'), version: 1 })]
  matches(t, read(guarded), [{ succeeded: false, responses: [] }])
})

t.test('no write or compaction comes between the ranges of a transaction, however long they take', async (t) => {
  const { clock, store, put } = await withKeys(5000)
  clock.turns = 'hand'
  clock.lookMs = 3
  const waiter = told()
  readsOf(store).txn(txnOf(range('k', '\0'), range('k', '\0'), range('k7', 'k8')), ANONYMOUS, waiter)
  t.same(waiter.answers, [], 'it takes more than one turn')
  put('k99999')
  t.equal(store.compact(store.revision).kind, 'ok')
  while (waiter.answers.length === 0) await clock.turn()
  const [response] = waiter.answers as etcdserverpb.TxnResponse[]
  t.equal(response!.header?.revision, 5001)
  t.same(
    response!.responses.map(({ responseRange }) => responseRange?.count),
    [5000, 5000, 111],
  )
})
