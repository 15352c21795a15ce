// Planted bugs that the test of bounded work must find: each takes one slicing out of the product.
import { TxnExecutor } from '#src/core/apply/txn.ts'
import { Lessor } from '#src/core/lease/index.ts'
import { StepCost } from '#src/core/mvcc/watch/cost.ts'
import { IndexReader, type Steps } from '#src/core/mvcc/index.ts'
import { PrefixMeters } from '#src/core/mvcc/keys/prefix-meters.ts'
import { RangeRead } from '#src/core/mvcc/read/range-read.ts'
import { ReadBackOff } from '#src/core/mvcc/log/read-back-off.ts'
import { RevisionView } from '#src/core/mvcc/read/revision-view.ts'
import { WriteTxn } from '#src/core/mvcc/write-txn.ts'
import { schedulerOf } from '#src/env/index.ts'
import { HandClock } from '#support/env.ts'
import { replace } from './meter.ts'
import type { Kind } from './world.ts'

/** Waits where `steps` wait, and pauses nowhere else. */
function* withoutPauses<T>(steps: Steps<T>): Steps<T> {
  for (let step = steps.next(); ; step = steps.next()) {
    if (step.done === true) return step.value
    if (step.value !== undefined) yield step.value
  }
}

const unsliced = (owner: object, name: string) => (): (() => void) =>
  replace(
    owner,
    name,
    (original) =>
      function (...args) {
        return withoutPauses(Reflect.apply(original, this, args) as Steps<unknown>)
      },
  )

const withArgument = (owner: object, name: string, change: (first: never) => unknown) => (): (() => void) =>
  replace(
    owner,
    name,
    (original) =>
      function (first) {
        return Reflect.apply(original, this, [change(first)]) as unknown
      },
  )

const TASK_QUEUE = Object.getPrototypeOf(schedulerOf(new HandClock()).queue('large')) as object

/** The request that shows each bug, and a function that plants it and returns its removal. */
export const UNSLICED: Readonly<Record<string, readonly [Kind, () => () => void]>> = {
  'deletes a range at once': ['delete', unsliced(WriteTxn.prototype, 'deleteSteps')],
  'deletes the keys of a lease at once': ['revoke', unsliced(TxnExecutor.prototype, 'deleteLeasedSteps')],
  'compares a range at once': ['compare of versions', unsliced(RevisionView.prototype, 'everyStateSteps')],
  'copies the keys of a lease at once': ['keys of a lease', unsliced(Lessor.prototype, 'keySteps')],
  'lists the leases at once': ['list of leases', unsliced(Lessor.prototype, 'listSteps')],
  'measures a range at once': ['read-only transaction', unsliced(RangeRead.prototype, 'countSteps')],
  'ranks a range at once': ['best of a list', unsliced(RangeRead.prototype, 'selectSteps')],
  'sums up the space at once': ['space by prefix', unsliced(IndexReader.prototype, 'usageSteps')],
  'searches the index at once': ['search for gone keys', unsliced(IndexReader.prototype, 'keysSteps')],
  'counts a prefix at once': ['count for a new limit', unsliced(PrefixMeters.prototype, 'countSteps')],
  'compacts at once': ['compaction', withArgument(TASK_QUEUE, 'runAsync', withoutPauses)],
  'reads cold rows with blocking calls': ['list', () => replace(ReadBackOff.prototype, 'begin', () => () => true)],
  'sends a huge revision at once': ['watched delete', withArgument(StepCost.prototype, 'add', () => 0)],
}
