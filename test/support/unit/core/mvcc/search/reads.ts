// The reads of the search. Most go on beside later steps, and check themselves when they end.

import type { StoredChange } from '#src/core/mvcc/change.ts'
import { nextKey, OPEN_END } from '#src/core/mvcc/keys/key-index.ts'
import { RangeQuery } from '#src/core/mvcc/read/range.ts'
import { awaitSteps } from '#src/core/mvcc/slices.ts'
import { keyOfKeyValue } from '#src/proto/index.ts'
import { key, type RangeOutcome, rangeOf, startRange } from '../../mvcc.ts'
import { type Model, storedValue } from '../model.ts'
import { check } from './check.ts'
import type { Run } from './run.ts'

export const allKeys = (): RangeQuery => new RangeQuery(key('\0'), OPEN_END)

export function range(run: Run, query = run.draws.query(run.model)): void {
  const expected = run.model.range(query)
  run.await(read(run, query, expected, false))
  run.await(read(run, query, expected, true))
  const atOnce = expected.kind === 'ok' ? run.store.tryGet(query) : undefined
  if (atOnce !== undefined) sameRange(run, { kind: 'ok', revision: run.store.revision, ...atOnce }, expected, 'get')
  if (run.backend.fetch === undefined) sameRange(run, rangeOf(run.store, query), expected, 'range in one go')
}

async function read(run: Run, query: RangeQuery, expected: RangeOutcome, isEncoded: boolean): Promise<void> {
  const windowBytes = isEncoded ? 1 + run.random.below(run.random.pick([20_000, 400_000])) : undefined
  const outcome = await new Promise<RangeOutcome>((done) => startRange(run.store, query, done, windowBytes))
  sameRange(run, outcome, expected, isEncoded ? 'encoded range' : 'range')
}

/** Reads single keys in one turn, as for the response of a transaction. */
export function gets(run: Run): void {
  const { model, store, random } = run
  const oldest = Math.max(1, model.compactRevision)
  const revision = model.revision - (random.chance(50) ? 0 : random.below(model.revision - oldest + 1))
  const live = model.live(revision)
  const changes = Array.from({ length: Math.min(live.length, 6) }, () => random.pick(live))
  const results = changes.map(({ key }) => store.tryGet(Object.assign(new RangeQuery(key, undefined), { revision })))
  for (const [i, result] of results.entries())
    if (result !== undefined) run.sameBytes(result.kvs[0], storedValue(changes[i]!), 'one of several values')
}

/** Reads the values of a range, as for the condition of a transaction. */
export function compare(run: Run): void {
  const { model, store } = run
  const from = run.draws.name()
  const left = model.inRange(model.revision, from, OPEN_END)
  const unpin = store.pinHistory(model.revision)
  const steps = store.view().everyValueSteps(from, OPEN_END, (kv) => {
    run.sameBytes(kv, storedValue(left.shift()!), 'compared value')
    return true
  })
  run.await(
    store
      .runSliced(steps)
      .finally(unpin)
      .then(() => check(left.length === 0, 'all values are compared')),
  )
}

/** Lists all keys page by page. */
export async function list(run: Run): Promise<void> {
  const { model, store, random } = run
  const limit = 1 + Math.floor(store.liveKeys / (3 + random.below(6)))
  const revision = random.pick([0, model.revision])
  for (let from = key('\0'); !store.isClosed && store === run.store; await run.clock.yieldTurn()) {
    const query = Object.assign(new RangeQuery(from, OPEN_END), { limit, revision })
    const expected = model.range(query)
    const page = read(run, query, expected, random.chance(80))
    if (random.chance(store.aheadBytes > 0 ? 30 : 5)) {
      const bytesMax = random.below(store.aheadBytes || 20_000)
      run.log.pageLists.resize(bytesMax)
      check(store.aheadBytes <= bytesMax, 'values that were read ahead yield to a lower limit')
    }
    await page
    if (expected.kind !== 'ok' || !expected.more) return
    from = nextKey(keyOfKeyValue(expected.kvs.at(-1)!))
  }
}

export function hash(run: Run): void {
  const { model, store } = run
  const at = run.random.chance(30) ? 0 : run.random.below(model.revision + 2)
  const revision = at === 0 ? model.revision : at
  const { compactRevision } = model
  const cached = run.compactionHashes.get(at)
  const expected =
    at === 0 || (at >= compactRevision && at <= model.revision)
      ? [model.hashKv(revision, false), model.hashKv(revision, true)]
      : undefined
  const finished = store.hashKv(at).then((outcome) => {
    if (outcome.kind !== 'ok') {
      check(outcome.kind === (at > model.revision ? 'future' : 'compacted'), `hash: ${outcome.kind}`)
      check(expected === undefined, `hash at ${at} was refused`)
    } else if (cached !== undefined && outcome.compactRevision === cached.previous) {
      check(outcome.hash === cached.hash, `hash of the compaction at ${at}`)
      check((outcome.wholeHash ?? outcome.hash) === cached.whole, `whole hash of the compaction at ${at}`)
    } else {
      check(outcome.hash === expected?.[0], `hash at ${at}, compacted at ${compactRevision}`)
      check((outcome.wholeHash ?? outcome.hash) === expected?.[1], `whole hash at ${at}`)
      if (outcome.hash !== (outcome.wholeHash ?? outcome.hash)) run.count('lost')
      check(outcome.compactRevision === compactRevision && outcome.hashRevision === revision, 'hash revisions')
    }
  })
  run.await(finished)
}

export async function history(run: Run): Promise<void> {
  const { model, store } = run
  const from = Math.max(model.compactRevision, 1) + run.random.below(4)
  if (from > model.revision) return
  const to = from + run.random.below(model.revision - from + 1)
  const reader = store.history(from, to)
  const got: StoredChange[] = []
  for (let slice = reader.next(3); slice !== undefined; slice = reader.next(1 + run.random.below(5)))
    if (slice instanceof Promise) await run.complete(awaitSteps(slice))
    else got.push(...(slice as StoredChange[]))
  // At the compact revision itself, a change superseded within that revision may or may not remain.
  const isSure = ({ main }: { main: number }): boolean => main > model.compactRevision
  const expected = model.changes.filter(({ main }) => main >= from && main <= to)
  const sure = got.filter(isSure)
  check(sure.length === expected.filter(isSure).length, `history ${from} to ${to}: ${sure.length} changes`)
  for (const [i, change] of expected.filter(isSure).entries()) checkChange(run, sure[i]!, change)
  const available = model.available(model.compactRevision)
  for (const change of expected.filter((at) => !isSure(at) && available.has(at)))
    check(
      got.some(({ main, sub }) => main === change.main && sub === change.sub),
      `history lacks what compaction keeps`,
    )
}

export function checkChange(run: Run, change: StoredChange, expected: Model['changes'][number]): void {
  check(
    change.key === expected.key &&
      change.main === expected.main &&
      change.sub === expected.sub &&
      change.kind === (expected.value === undefined ? 'delete' : 'put') &&
      change.create === expected.create,
    `change ${change.main}.${change.sub} of ${change.key}`,
  )
  if (expected.value !== undefined) run.sameBytes(change.kv, storedValue(expected), 'event bytes')
}

export function sameRange(run: Run, got: RangeOutcome, expected: RangeOutcome, what: string): void {
  check(got.kind === expected.kind, `${what}: ${got.kind}, not ${expected.kind}`)
  if (got.kind !== 'ok' || expected.kind !== 'ok') return
  const { revision, count, more, kvs } = expected
  check(got.revision === revision && got.count === count && got.more === more, `${what}: header`)
  check(got.kvs.length === kvs.length, `${what}: ${got.kvs.length} keys, not ${kvs.length}`)
  for (const [i, kv] of kvs.entries()) run.sameBytes(got.kvs[i], kv, `${what}: key ${i}`)
}

/** Compares the hash of each finished compaction with that of the model, which reads all values and has no digests. */
export function checkCompactionHashes(run: Run): void {
  for (const { hash, wholeHash = hash, hashRevision } of run.store.compactionHashes()) {
    const expected = run.compactionHashes.get(hashRevision)
    check(hash === expected?.hash && wholeHash === expected.whole, `hash of the compaction at ${hashRevision}`)
  }
}
