import t from 'tap'
import { HandClock } from '#support/env.ts'
import { LOOKUP_LIMITS, NameLookups } from './name-lookup.ts'

const SLOW_MS = 10_000

/** Names in `slow` take ten seconds; names outside `hosts` do not exist. */
const setup = (hosts: Record<string, string>, slow: readonly string[]) => {
  const clock = new HandClock()
  const state = { hosts, slow, started: 0, running: 0, runningMax: 0 }
  const lookups = new NameLookups(async (host) => {
    state.started++
    state.runningMax = Math.max(state.runningMax, ++state.running)
    await new Promise<void>((resolve) => clock.after(state.slow.includes(host) ? SLOW_MS : 1, resolve))
    state.running--
    const address = state.hosts[host]
    if (address === undefined) throw new Error('not found')
    return [{ address, family: 4 }]
  }, clock)
  const ask = (host: string, mayBeOld?: boolean): Promise<string> =>
    lookups.addressesOf(host, mayBeOld).then(
      ([first]) => first!.address,
      ({ message }: Error) => message,
    )
  /** Returns the result and the time that it took. */
  const timed = async (host: string, mayBeOld?: boolean): Promise<[string, number]> => {
    const startedMs = clock.monotonicMs()
    let outcome: [string, number] | undefined
    void ask(host, mayBeOld).then((result) => (outcome = [result, clock.monotonicMs() - startedMs]))
    await clock.until(() => outcome !== undefined)
    return outcome!
  }
  return { clock, state, ask, timed }
}

t.test('slow lookups do not pile up, and hold up no other name', async (t) => {
  const absent = ['d', 'e', 'f', 'g']
  const { clock, state, ask, timed } = setup({ a: '10.0.0.1' }, absent)
  for (let ms = 0; ms < 3 * SLOW_MS; ms += 250) {
    for (const host of absent) void ask(host)
    await clock.advance(250)
  }
  t.equal(state.runningMax, absent.length)
  t.ok(state.started <= 3 * absent.length, `${state.started} lookups for 480 calls`)
  for (const host of absent) void ask(host)
  t.same(await timed('a'), ['10.0.0.1', 1])
  t.same(await timed('g'), ['not found', 0])
})

t.test('a slow lookup is waited for once; later its result stands in until the next one ends', async (t) => {
  const { clock, state, timed } = setup({ a: '10.0.0.1' }, ['a'])
  t.same(await timed('a'), ['10.0.0.1', SLOW_MS])
  state.hosts = { a: '10.0.0.2' }
  t.same(await timed('a'), ['10.0.0.1', 0])
  await clock.advance(SLOW_MS + LOOKUP_LIMITS.recentMs + 1)
  state.hosts = { a: '10.0.0.3' }
  t.same(await timed('a'), ['10.0.0.3', SLOW_MS], 'an old result does not')
  state.hosts = { a: '10.0.0.4' }
  t.same(await timed('a', false), ['10.0.0.4', SLOW_MS], 'nor any for a caller that refuses it')
})

t.test('a fast resolver is always asked', async (t) => {
  const { state, timed } = setup({}, [])
  t.same(await timed('a'), ['not found', 1])
  state.hosts = { a: '10.0.0.1' }
  t.same(await timed('a'), ['10.0.0.1', 1])
  state.slow = ['a']
  t.same(await timed('a'), ['10.0.0.1', LOOKUP_LIMITS.slowMs], 'until it turns slow')
})

t.test('the number of waiting names is limited', async (t) => {
  const { clock, ask, timed } = setup({ a: '10.0.0.1' }, [])
  for (let i = 0; i < LOOKUP_LIMITS.names; i++) void ask(`host${i}`)
  t.equal(await ask('a'), 'lookup a: too many lookups')
  await clock.advance(LOOKUP_LIMITS.names)
  t.same(await timed('a'), ['10.0.0.1', 1])
})
