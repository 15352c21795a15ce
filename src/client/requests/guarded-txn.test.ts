import t from 'tap'
import { seededRandom } from '#support/base.ts'
import type { etcdserverpb } from '../../proto/index.ts'
import { guardedTxn } from './guarded-txn.ts'
import { guardToCompares, toRequestOp } from './requests.ts'

type Txn = etcdserverpb.TxnRequest

const nestedIn = ({ success }: Txn): Txn[] => success.flatMap(({ requestTxn }) => requestTxn ?? [])

/** Operations as a server counts them against `--max-txn-ops`. */
const opsOf = (txn: Txn): number =>
  Math.max(txn.compare.length, txn.success.length, txn.failure.length) + Math.max(0, ...nestedIn(txn).map(opsOf))

/** Comparisons whose failure makes the server refuse the request. */
const guardsOf = (txn: Txn): etcdserverpb.Compare[] =>
  txn.failure[0]?.requestRange?.revision === Number.MAX_SAFE_INTEGER ? txn.compare : nestedIn(txn).flatMap(guardsOf)

t.test('keeps every comparison and write, within the limit of a server', async (t) => {
  const random = seededRandom()
  const all = Array.from({ length: 10_000 }, (_, i) => guardToCompares({ key: `k${i}`, modRevision: i })[0]!)
  const sizes = [0, 128, 129, 3969, 3970, all.length, ...Array.from({ length: 40 }, () => random.below(all.length))]
  for (const size of sizes) {
    const compares = all.slice(0, size)
    const writes = Array.from({ length: random.pick([1, 1 + random.below(90)]) }, () => toRequestOp({ delete: 'k' }))
    const txn = guardedTxn(compares, writes)
    const kept = [...txn.compare, ...guardsOf(txn)]
    const name = `${size} comparisons, ${writes.length} writes`
    t.ok(opsOf(txn) <= 128, name)
    t.ok(kept.length === size && kept.every((compare, i) => compare === compares[i]), name)
    t.ok(
      txn.success.slice(-writes.length).every((write, i) => write === writes[i]),
      name,
    )
  }
})
