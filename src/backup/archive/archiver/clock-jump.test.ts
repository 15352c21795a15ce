import t from 'tap'
import { systemClock } from '../../../host/index.ts'
import { ClockJumpDetector } from './clock-jump.ts'

t.test('reports a clock that was set ahead once', async (t) => {
  const DAY_MS = 86_400_000
  let [wallMs, monotonicMs] = [1e12, 0]
  const jump = new ClockJumpDetector({ ...systemClock, wallMs: () => wallMs, monotonicMs: () => monotonicMs })
  const after = (wall: number, time: number): boolean => {
    wallMs += wall
    monotonicMs += time
    return jump.isFresh()
  }
  t.equal(after(DAY_MS, DAY_MS), false)
  t.equal(after(DAY_MS + 60_000, DAY_MS), false, 'as clocks are')
  t.equal(after(365 * DAY_MS, DAY_MS), true)
  t.equal(after(DAY_MS, DAY_MS), false, 'it stayed there')
  t.equal(after(-365 * DAY_MS, DAY_MS), false)
  t.equal(after(DAY_MS, DAY_MS / 2), true, 'the machine slept')
  t.equal(after(DAY_MS, DAY_MS / 2), false, 'and does so each night')
})
