// The transactions and compactions of the search.

import { type Key, NO_LEASE } from '#src/base/index.ts'
import { OPEN_END } from '#src/core/mvcc/keys/key-index.ts'
import { RangeQuery } from '#src/core/mvcc/read/range.ts'
import type { WriteTxn } from '#src/core/mvcc/write-txn.ts'
import { key, rangeOf, value } from '../../mvcc.ts'
import { storedValue } from '../model.ts'
import { check } from './check.ts'
import { checkChange, range } from './reads.ts'
import type { Run } from './run.ts'

export async function txn(run: Run): Promise<void> {
  const { model } = run
  const txn = run.store.beginWrite()
  const main = model.revision + 1
  let sub = 0
  const deletions = []
  check(txn.beginRevision === model.revision, 'begin revision')
  for (const name of run.random.chance(4) ? run.draws.bulk() : []) {
    txn.put(name, value(name), NO_LEASE)
    model.put(main, sub++, name, value(name), NO_LEASE)
  }
  for (const bytes of run.draws.burst()) {
    const name = run.draws.name()
    txn.put(name, bytes, NO_LEASE)
    model.put(main, sub++, name, bytes, NO_LEASE)
  }
  for (let i = run.random.chance(60) ? 1 : run.random.below(6); i > 0; i--) {
    if (run.random.chance(run.putPercent)) {
      const last = model.changes.at(-1)
      const name = last !== undefined && run.random.chance(20) ? last.key : run.draws.name()
      const bytes = run.draws.value()
      const lease = run.draws.lease()
      txn.put(name, bytes, lease)
      check(txn.revision === main, `put of ${name}`)
      model.put(main, sub++, name, bytes, lease)
    } else {
      const name = run.draws.name()
      const end = run.draws.deletionEnd(name)
      const count = await deleteRange(run, txn, sub, name, end)
      if (count > 1) deletions.push({ name, end, subLimit: sub, count })
      sub += count
    }
    if (run.random.chance(5)) range(run)
    if (run.random.chance(20)) await run.turn()
    const name = run.draws.name()
    const live = model.inRange(main, name, undefined)[0]
    const kv = await run.complete(txn.kvSteps(name))
    if (live === undefined) check(kv === undefined, 'no value inside the transaction')
    else run.sameBytes(kv, storedValue(live), 'value inside the transaction')
  }
  run.published = []
  const revision = txn.end()
  const changes = run.published as Run['published']
  if (sub > 0) model.revision = main
  check(revision === model.revision && run.store.revision === revision, 'revision after the transaction')
  for (const { name, end, subLimit, count } of deletions) {
    // The filter leaves out all values, so the read never waits for the disk.
    const query = Object.assign(new RangeQuery(name, end), { revision: main, subLimit, minMod: main + 1 })
    const before = rangeOf(run.store, query)
    check(before.kind === 'ok' && before.count === count, 'a range sees the keys that a later operation deletes')
  }
  if (changes === undefined) return check(sub > 1000, 'only many changes are left to the history')
  check(changes.length === sub, 'all changes are published')
  const made = model.changes.slice(model.changes.length - sub)
  for (const [i, change] of changes.entries()) checkChange(run, change, made[i]!)
}

/** Puts many keys, with nothing in between. */
export function fill({ store, model, draws, random }: Run): void {
  for (const names = draws.isCrowded ? draws.crowd() : []; names.length > 0;) {
    const [txn, main] = [store.beginWrite(), ++model.revision]
    for (const [sub, name] of names.splice(0, 1 + random.below(20)).entries()) {
      const [bytes, lease] = [random.bytes(random.below(3)), draws.lease()]
      txn.put(name, bytes, lease)
      model.put(main, sub, name, bytes, lease)
    }
    txn.end()
  }
  for (let count = random.pick([0, 40, 80]); count > 0; count--) {
    const [txn, name, bytes] = [store.beginWrite(), draws.name(), draws.value()]
    txn.put(name, bytes, NO_LEASE)
    model.put(++model.revision, 0, name, bytes, NO_LEASE)
    txn.end()
  }
}

/** Deletes most keys of a crowded run, which takes several steps. */
export async function thinOut(run: Run): Promise<void> {
  const { model } = run
  const txn = run.store.beginWrite()
  const count = await deleteRange(run, txn, 0, key('b'), OPEN_END)
  txn.end()
  if (count > 0) model.revision++
}

/** Returns the number of deleted keys. The first one gets the sub revision `sub`. */
async function deleteRange(run: Run, txn: WriteTxn, sub: number, from: Key, end: Key | undefined): Promise<number> {
  const { model } = run
  const main = model.revision + 1
  const expected = model.inRange(main, from, end).map((change) => change.key)
  const deleted: Key[] = []
  await run.complete(txn.deleteSteps(from, end, (gone) => deleted.push(gone)))
  check(deleted.join() === expected.join(), `deleted ${deleted.length} keys, not the ${expected.length} of the range`)
  for (const [i, gone] of deleted.entries()) model.delete(main, sub + i, gone)
  return deleted.length
}

export function compact(run: Run): void {
  const { model } = run
  const reborn = model.changes.findLast(({ isReborn, main }) => isReborn && main > model.compactRevision)
  const at =
    reborn !== undefined && run.random.chance(70)
      ? reborn.main
      : model.compactRevision - 1 + run.random.below(model.revision - model.compactRevision + 3)
  const previous = model.compactRevision
  const { kind } = run.store.compact(at)
  check(kind === (at <= previous ? 'compacted' : at > model.revision ? 'future' : 'ok'), `compact: ${kind}`)
  if (kind !== 'ok') return
  const [hash, whole] = [model.compactionHash(at, previous, false), model.compactionHash(at, previous, true)]
  run.compactionHashes.set(at, { hash, whole, previous })
  model.compactRevision = at
  model.compactions.push(at)
}
