import t from 'tap'
import { silentLogger } from '../env/index.ts'
import { HandClock } from '#support/env.ts'
import { MetricsRegistry } from '../telemetry/metrics/index.ts'
import { LoggedEventHistory } from './event-history.ts'

const setUp = () => {
  const lines: unknown[] = []
  const log = (message: string, fields?: unknown): void => void lines.push([message, fields])
  const [clock, metrics] = [new HandClock(), new MetricsRegistry()]
  const eventHistory = new LoggedEventHistory({ clock, metrics, logger: { ...silentLogger, info: log, warn: log } })
  return { lines, clock, metrics, eventHistory }
}

t.test('keeps steps and waits with their times, and reports them to the log and the metrics', async (t) => {
  const { lines, clock, metrics, eventHistory } = setUp()
  eventHistory.waits('begin a cluster', 'm2 does not answer')
  clock.skip(30_000)
  eventHistory.waits('begin a cluster', 'm2 does not answer')
  eventHistory.waits('begin a cluster', 'm3 does not answer')
  eventHistory.did('removed a member', { id: 7n, error: new Error('gone'), urls: ['a', 'b'], more: { x: 15n } })
  t.same(eventHistory.page('m1', 'a1'), {
    name: 'm1',
    id: 'a1',
    steps: [
      {
        time: '2030-01-01T00:00:30.000Z',
        step: 'removed a member',
        fields: { id: '7', error: 'gone', urls: 'a, b', more: '{"x":"f"}' },
      },
    ],
    waits: [{ since: '2030-01-01T00:00:00.000Z', task: 'begin a cluster', why: 'm3 does not answer' }],
  })
  t.equal(lines.length, 3, 'only changes are logged')
  t.match(metrics.render(), /^quorate_autopilot_waiting_seconds 30$/m)
  t.match(metrics.render(), /^quorate_autopilot_steps_total\{step="removed a member"\} 1$/m)
  eventHistory.waits('begin a cluster', undefined)
  t.same(eventHistory.page('m1', 'a1').waits, [])
  t.match(metrics.render(), /^quorate_autopilot_waiting_seconds 0$/m)
})

t.test('reports the code of a wait with its latest reason', async (t) => {
  const { lines, eventHistory } = setUp()
  for (const code of ['no-space', 'no-memory', undefined] as const) {
    eventHistory.waits('any task', `because of ${code}`, code)
    t.equal(eventHistory.page('m1', 'a1').waits[0]!.code, code)
    t.strictSame(lines.at(-1), [
      'waiting',
      { task: 'any task', why: `because of ${code}`, ...(code && { code }), event: 'waiting' },
    ])
  }
})

t.test('is bounded', async (t) => {
  const { eventHistory } = setUp()
  for (let i = 0; i < 300; i++) {
    eventHistory.did('step', { i, long: 'x'.repeat(10_000) })
    eventHistory.waits(`task ${i}`, 'y'.repeat(10_000))
  }
  const { steps, waits } = eventHistory.page('m1', 'a1')
  t.equal(steps.length, 100)
  t.equal(steps.at(-1)?.fields['i'], '299', 'the last ones stay')
  t.equal(waits.length, 100)
  t.ok(JSON.stringify([steps, waits]).length < 200_000)
})
