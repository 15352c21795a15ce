import t from 'tap'
import { Rest } from './rest.js'

const HOUR_MS = 3_600_000

t.test('doubles across members up to two hours, and starts afresh after two without a hand-over', async (t) => {
  let [rest, nowMs] = [new Rest(1000), 0]
  const lengths = []
  for (let term = 1; term <= 11; term++) {
    rest.begin(term, nowMs)
    const next = new Rest(1000)
    next.learn(rest.told(nowMs), nowMs)
    const { restMs } = next.told(nowMs)
    t.same([next.isOver(nowMs + restMs - 1), next.isOver(nowMs + restMs)], [false, true])
    lengths.push(restMs / 1000)
    ;[rest, nowMs] = [next, nowMs + restMs]
  }
  t.same(lengths, [10, 20, 40, 80, 160, 320, 640, 1280, 2560, 5120, 7200])
  rest.begin(12, nowMs + HOUR_MS)
  t.equal(rest.told(nowMs + HOUR_MS).restMs, 10_000)
})

t.test('late beats do not prolong it', async (t) => {
  const rest = new Rest(1000)
  rest.begin(3, 0)
  rest.learn(rest.told(0), 9000)
  rest.learn({ movedTerm: 2, restMs: 80_000, restedMs: 0 }, 9000)
  t.ok(rest.isOver(10_000))
})
