// The transactions and compactions of the search.

import { type Key, NO_LEASE } from '#src/base/index.js'
import { value } from '../../mvcc.js'
import { storedValue } from '../model.js'
import { check } from './check.js'
import { checkChange, range } from './reads.js'
import type { Run } from './run.js'

export async function txn(run: Run): Promise<void> {
  const { model } = run
  const txn = run.store.beginWrite()
  const main = model.revision + 1
  let sub = 0
  check(txn.beginRevision === model.revision, 'begin revision')
  for (const name of run.random.chance(4) ? run.draws.bulk() : []) {
    txn.put(name, value(name), NO_LEASE)
    model.put(main, sub++, name, value(name), NO_LEASE)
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
      const expected = model.inRange(main, name, end).map((change) => change.key)
      const deleted: Key[] = []
      await run.complete(txn.deleteSteps(name, end, (gone) => deleted.push(gone)))
      check(deleted.join() === expected.join(), `deleted ${deleted.join()}, not ${expected.join()}`)
      for (const gone of deleted) model.delete(main, sub++, gone)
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
  if (changes === undefined) return check(sub > 1000, 'only many changes are left to the history')
  check(changes.length === sub, 'all changes are published')
  const made = model.changes.slice(model.changes.length - sub)
  for (const [i, change] of changes.entries()) checkChange(run, change, made[i]!)
}

/** Puts many keys, with nothing in between. */
export function fill({ store, model, draws, random }: Run): void {
  for (let count = random.pick([0, 40, 80]); count > 0; count--) {
    const [txn, name, bytes] = [store.beginWrite(), draws.name(), draws.value()]
    txn.put(name, bytes, NO_LEASE)
    model.put(++model.revision, 0, name, bytes, NO_LEASE)
    txn.end()
  }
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
