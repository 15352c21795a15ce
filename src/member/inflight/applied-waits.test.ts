import t from 'tap'
import { index } from '../../base/index.ts'
import { errors } from '../../proto/index.ts'
import { Told } from '#support/member.ts'
import { HandClock } from '#support/env.ts'
import { AppliedWaits } from './applied-waits.ts'

t.test('a wait ends when everything committed before it is applied, or after a second', async (t) => {
  const clock = new HandClock()
  const node = { committed: index(5) }
  const machine = { appliedIndex: index(5) }
  const waits = new AppliedWaits({ clock, driver: { node }, machine })
  const waitFor = (committed: number): Told => {
    node.committed = index(committed)
    const told = new Told()
    waits.wait(told)
    return told
  }
  const apply = (applied: number): void => {
    machine.appliedIndex = index(applied)
    waits.onApplied(machine.appliedIndex)
  }
  const known = waitFor(5)
  t.equal(known.last, 'ok', 'at once')
  const first = waitFor(6)
  clock.skip(500)
  const second = waitFor(8)
  const third = waitFor(9)
  apply(7)
  t.same([first.last, second.last, third.last], ['ok', undefined, undefined])
  clock.skip(999)
  waits.tick(clock.monotonicMs())
  apply(8)
  clock.skip(1)
  waits.tick(clock.monotonicMs())
  const cutShort = waitFor(9)
  waits.close()
  apply(10)
  const [late, stopped] = [errors.timeoutWaitAppliedIndex.message, errors.stopped.message]
  t.same(
    [known, first, second, third, cutShort, waitFor(10)].map(({ answers }) => answers),
    [['ok'], ['ok'], ['ok'], [late], [stopped], [stopped]],
  )
})
