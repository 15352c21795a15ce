import t from 'tap'
import { RequestRateLimiter, PerfCheckStats } from './check-results.ts'

t.test('a minute has the requests of the rate, and a stall costs all but a burst', async (t) => {
  const countWith = (stallMs: number): number => {
    const limiter = new RequestRateLimiter(1000, 200, 0)
    let count = 0
    for (let nowMs = 0; (nowMs = Math.max(nowMs, limiter.next(nowMs))) < 60_000;) if (++count === 100) nowMs += stallMs
    return count
  }
  t.same([0, 150, 1201].map(countWith), [60_000, 60_000, 59_000])
})

function verdictOf(seconds: readonly number[], errors: readonly string[] = []): [boolean, ...string[]] {
  const stats = new PerfCheckStats()
  for (const one of seconds) stats.add(one)
  for (const error of errors) stats.addError(error)
  const { isPassed, lines } = stats.verdict(10, 1)
  return [isPassed, ...lines]
}
const times = (count: number, seconds: number): number[] => Array<number>(count).fill(seconds)

t.test("each of etcdctl's limits fails the check by itself", async (t) => {
  const [rate, slowest, deviation] = [
    'PASS: Throughput is 11 writes/s',
    'PASS: Slowest request took 0.500000s',
    'PASS: Stddev is 0.000000s',
  ]
  t.same(verdictOf(times(10, 0.5)), [true, rate, slowest, deviation, 'PASS'])
  t.same(verdictOf(times(9, 0.5)), [false, 'FAIL: Throughput too low: 10 writes/s', slowest, deviation, 'FAIL'])
  t.same(verdictOf(times(10, 0.51)), [false, rate, 'Slowest request took too long: 0.510000s', deviation, 'FAIL'])
  t.same(verdictOf([...times(5, 0.5), ...times(5, 0.25)]), [false, rate, slowest, 'Stddev too high: 0.125000s', 'FAIL'])
  t.same(verdictOf(times(10, 0.5), ['a', 'b', 'a']), [
    ...[false, 'FAIL: too many errors', 'FAIL: ERROR(a) -> 2', 'FAIL: ERROR(b) -> 1'],
    ...[rate, slowest, deviation, 'FAIL'],
  ])
})
