import t from 'tap'
import { index } from '../../base/index.ts'
import { messageOf, raftpb } from '../../proto/index.ts'
import { Applier } from './applier.ts'
import { HandClock } from '#support/env.ts'

t.test('entries after one that was applied in steps wait for the store, and results do not', async (t) => {
  const clock = new HandClock()
  const [applied, reported] = [[] as number[], [] as number[]]
  let relieve = (): void => undefined
  let full: Promise<void> | undefined
  function* fillSteps(): Generator<undefined, void> {
    yield
    full = new Promise((resolve) => (relieve = () => resolve((full = undefined))))
  }
  const machine = { apply: (entry: raftpb.Entry) => (applied.push(entry.index) === 2 ? fillSteps() : undefined) }
  const applier = new Applier(machine, clock, {
    waitForStore: () => full,
    onBatch: () => undefined,
    onEntryApplied: () => undefined,
    onApplied: (entries) => reported.push(...entries.map((entry) => entry.index)),
    onFailure: (error) => t.error(error),
  })
  applier.enqueue([1, 2, 3].map((i) => messageOf(raftpb.Entry, { index: index(i) })))
  await clock.settle()
  t.same({ applied, reported, isWaiting: applier.isWaiting }, { applied: [1, 2], reported: [1, 2], isWaiting: true })
  relieve()
  await clock.settle()
  t.same({ applied, reported }, { applied: [1, 2, 3], reported: [1, 2, 3] })
})
