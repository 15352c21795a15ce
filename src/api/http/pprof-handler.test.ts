import { connect } from 'node:net'
import t, { type Test } from 'tap'
import { serve } from '#support/api/http.ts'
import { seededRandom, until } from '#support/base.ts'
import { HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'
import { type ProfileKind, type Profiler, type ProfileRecording, silentLogger } from '../../env/index.ts'
import { PprofHandler } from './pprof-handler.ts'

class FakeProfiler implements Profiler {
  readonly clock = new HandClock({ turns: 'process' })
  readonly calls: string[] = []
  pauseMs = 0
  failure: Error | undefined

  estimatePauseMs = (): number => this.pauseMs

  start(kind: ProfileKind): ProfileRecording {
    if (this.failure !== undefined) throw this.failure
    this.calls.push('start')
    if (kind === 'cpu') this.clock.skip(this.pauseMs)
    return {
      stop: async () => {
        this.calls.push('stop')
        if (kind === 'heap') this.clock.skip(this.pauseMs)
        return Buffer.from(kind)
      },
      close: () => void this.calls.push('close'),
    }
  }
}

async function setUp(t: Test) {
  const profiler = new FakeProfiler()
  const { clock, calls } = profiler
  const loadProfiler = async () => profiler
  const profiles = new PprofHandler({ loadProfiler, clock, logger: silentLogger, heartbeatMs: 100, electionMs: 1000 })
  const ask = await serve(t, profiles.respond)
  const get = (path: string) => ask('GET', `/debug/pprof/${path}`)
  const started = () => until(() => clock.timers === 1)
  /** Asks for a profile of one second, and lets that pass unless it is refused. */
  const take = async (name: string, meanwhile?: () => unknown) => {
    let isDone = false
    const response = get(`${name}?seconds=1`).finally(() => (isDone = true))
    await until(() => isDone || clock.timers === 1)
    await meanwhile?.()
    if (!isDone) clock.tick(1000)
    return response
  }
  return { profiler, profiles, clock, calls, port: ask.port, get, started, take }
}

t.test('records for the given time, or for 30 seconds', async (t) => {
  for (const [path, ms, body] of [
    ['profile', 30_000, 'cpu'],
    ['heap?seconds=300', 300_000, 'heap'],
  ] as const) {
    const { clock, calls, get, started } = await setUp(t)
    const response = get(path)
    await started()
    clock.tick(ms - 1)
    t.equal(clock.timers, 1)
    clock.tick(1)
    matches(t, await response, { status: 200, body })
    t.same(calls, ['start', 'stop', 'close'])
  }
})

t.test('names its two profiles when asked for another', async (t) => {
  const { get } = await setUp(t)
  for (const path of ['', 'goroutine', 'cmdline', 'heap/'])
    matches(t, await get(path), { status: 404, body: /pprof\/profile and .*pprof\/heap/ })
})

t.test('accepts only whole seconds up to five minutes', async (t) => {
  const { get, profiles } = await setUp(t)
  // A valid request then gets 503.
  profiles.close()
  const valid = new Set(Array.from({ length: 300 }, (_, i) => String(i + 1)))
  const random = seededRandom()
  const noise = () => Array.from({ length: 1 + random.below(4) }, () => random.pick([...'001239-+.ex \n%٣'])).join('')
  for (const text of ['0', '1', '300', '301', '9'.repeat(400), ...Array.from({ length: 100 }, noise)]) {
    const { status } = await get(`profile?seconds=${encodeURIComponent(text)}`)
    t.equal(status, valid.has(text.replace(/^0+/, '')) ? 503 : 400, JSON.stringify(text))
  }
})

for (const name of ['profile', 'heap']) {
  t.test(`${name}: runs alone, and cools down for twenty times its pause`, async (t) => {
    const { profiler, clock, get, take } = await setUp(t)
    profiler.pauseMs = 450
    await take(name, async () => matches(t, await get('heap'), { status: 429, body: /another profile/ }))
    matches(t, await take(name), { status: 429, headers: { 'retry-after': '9' } })
    clock.tick(8999)
    matches(t, await take(name), { status: 429, headers: { 'retry-after': '1' } })
    clock.tick(1)
    matches(t, await take(name), { status: 200 }, 'asking does not prolong the cooldown')
  })

  t.test(`${name}: refuses a pause that could cause an election`, async (t) => {
    const { profiler, calls, take } = await setUp(t)
    profiler.pauseMs = 451
    matches(t, await take(name), { status: 503, body: /about 451 ms. More than 450 ms/ })
    t.same(calls, [])
    matches(t, await take(name), { status: 429 }, 'estimates take time too')
  })
}

t.test('drops a heap profile when the heap has grown too large to end it', async (t) => {
  const { profiler, calls, take } = await setUp(t)
  matches(t, await take('heap', () => (profiler.pauseMs = 451)), { status: 503 })
  t.same(calls, ['start', 'close'])
})

t.test('ends when its caller leaves, which does not avoid the cooldown', async (t) => {
  const { calls, port, started, take } = await setUp(t)
  const socket = connect(port, '127.0.0.1')
  socket.write('GET /debug/pprof/heap HTTP/1.1\r\nHost: member\r\n\r\n')
  await started()
  socket.destroy()
  await until(() => calls.length > 1)
  t.same(calls, ['start', 'close'])
  matches(t, await take('heap'), { status: 429 })
})

t.test('ends when the member stops', async (t) => {
  const { profiles, calls, take } = await setUp(t)
  matches(t, await take('profile', () => profiles.close()), { status: 503, body: /stopping/ })
  t.same(calls, ['start', 'close'])
})

t.test('reports a failure of the profiler, and tries again later', async (t) => {
  const { profiler, clock, take } = await setUp(t)
  profiler.failure = new Error('no inspector')
  matches(t, await take('profile'), { status: 503, body: 'no inspector\n' })
  profiler.failure = undefined
  clock.tick(1000)
  matches(t, await take('profile'), { status: 200 })
})
