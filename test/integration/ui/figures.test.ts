// Figures that the page computes from /metrics.
import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { matches } from '#support/match.ts'
import { MetricsRegistry, ChartHistory } from '#src/telemetry/metrics/index.ts'
import { figuresBetween } from '#src/api/ui/rates-and-latencies.ts'
import { historyPoints } from '#src/api/ui/history.ts'
import { latencyBetween } from '#src/api/ui/latency.ts'
import { MetricsText } from '#src/api/ui/metrics-text.ts'

const BOUNDS = [0.001, 0.01, 0.1, 1]
/** Characters that the text format must escape, or that a simple parser could take for the end of a label or a line. */
const ODD = ['plain', '', '"', '\\', '\\n', '\n', '}', ' } 5', '<img src=x onerror=alert(1)>', 'a="b",c="d"', 'ü€😀']

t.test('labels and values survive the text format', async (t) => {
  const registry = new MetricsRegistry()
  const counters = registry.counters('odd_total', 'Odd.', ['first', 'second'])
  const pairs = ODD.flatMap((first) => ODD.map((second) => [first, second] as const))
  for (const [i, pair] of pairs.entries()) counters(...pair).inc(i + 0.5)
  const text = new MetricsText(registry.render())
  for (const [i, [first, second]] of pairs.entries()) t.equal(text.total('odd_total', { first, second }), i + 0.5)
  t.equal(text.samples('odd_total').length, pairs.length)
  t.equal(text.total('missing_total'), 0)
})

t.test('quantiles are in the bucket of their observation', async (t) => {
  const random = seededRandom()
  for (let round = 0; round < 40; round++) {
    const registry = new MetricsRegistry()
    const histogram = registry.histogram('h', 'H.', BOUNDS)
    const observe = (): number => {
      const value = 10 ** -(random.below(5000) / 1000) * 3
      histogram.observe(value)
      return value
    }
    for (let i = random.below(50); i > 0; i--) observe()
    const earlier = new MetricsText(registry.render()).histogram('h')
    const seen = Array.from({ length: random.below(200) }, observe).sort((a, b) => a - b)
    const latency = latencyBetween(earlier, new MetricsText(registry.render()).histogram('h'))
    t.equal(latency.count, seen.length)
    for (const [share, found] of [
      [0.5, latency.p50],
      [0.99, latency.p99],
    ] as const) {
      const real = seen[Math.ceil(share * seen.length) - 1]
      if (real === undefined || found === undefined) {
        t.equal(found, real, 'nothing was observed')
        continue
      }
      const high = BOUNDS.find((bound) => real <= bound) ?? Infinity
      const low = BOUNDS.findLast((bound) => bound < real) ?? 0
      t.equal(found.side, low === 0 ? 'below' : high === Infinity ? 'above' : 'within')
      t.ok(found.seconds >= low && found.seconds <= high, `${found.seconds} for ${real}`)
    }
  }
})

t.test('rates are differences per time', async (t) => {
  const registry = new MetricsRegistry()
  const durations = registry.histograms('etcd_server_request_duration_seconds', '', BOUNDS, ['type', 'success'])
  const handled = registry.counters('grpc_server_handled_total', 'Calls.', ['grpc_code'])
  const reading = (atMs: number) => ({ atMs, metrics: new MetricsText(registry.render()) })
  const work = (puts: number, failed: number): void => {
    for (let i = 0; i < puts; i++) durations('Put', i % 2 === 0 ? 'true' : 'false').observe(0.05)
    handled('OK').inc(puts - failed)
    handled('Unavailable').inc(failed)
  }
  work(7, 7)
  const earlier = reading(1000)
  work(100, 5)
  const rates = figuresBetween(earlier, reading(5000))
  matches(t, rates.kinds, [{ kind: 'Put', perSecond: 25, count: 100 }])
  matches(t, rates, { requests: { perSecond: 25 }, failedShare: 0.05 })
  matches(t, figuresBetween(earlier, { ...earlier, atMs: 2000 }), {
    requests: { perSecond: 0, p99: undefined },
    failedShare: 0,
  })
})

t.test('the recorded hour has the same figures as the page would compute', async (t) => {
  const registry = new MetricsRegistry()
  const recent = new ChartHistory(registry)
  const random = seededRandom()
  const answered = registry.histograms('etcd_server_request_duration_seconds', '', BOUNDS, ['type', 'success'])
  const seen: { readonly atMs: number; readonly metrics: MetricsText }[] = []
  const recorded = () => historyPoints(JSON.parse(JSON.stringify(recent)) as Parameters<typeof historyPoints>[0])
  t.same(recorded(), [], 'nothing yet')
  for (let i = 0; i <= 400; i++) {
    const atMs = 1000 + i * 10_000
    for (let n = i < 5 ? 0 : random.below(20); n > 0; n--)
      answered(['Put', 'Range'][random.below(2)]!, 'true').observe(random.below(2000) / 1000)
    recent.take(atMs)
    seen.push({ atMs, metrics: new MetricsText(registry.render()) })
  }
  const found = recorded()
  t.equal(found.length, 359, 'an hour at most')
  for (const [i, { atMs, requestsPerSecond, requestSeconds, syncSeconds }] of found.entries()) {
    const [earlier, later] = seen.slice(i + 41, i + 43) as [(typeof seen)[0], (typeof seen)[0]]
    const { requests } = figuresBetween(earlier, later)
    t.same([atMs, requestsPerSecond, requestSeconds], [later.atMs, requests.perSecond, requests.p99?.seconds])
    t.equal(syncSeconds, undefined)
  }
})
