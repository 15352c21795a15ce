import t from 'tap'
import type { MemberId, Term } from '../../base/index.ts'
import { errors, quoratepeer } from '../../proto/index.ts'
import { type LeaderResult, LeaderCalls, okLeaderResult, refusedWith } from './leader-calls.ts'
import { queryStatus, readQueryStatus } from './query-status.ts'
import { FakeQueries } from '#support/member.ts'
import { HandClock } from '#support/env.ts'
import { rejects } from '#support/match.ts'

const SELF = 1n as MemberId
const OTHER = 2n as MemberId
const THIRD = 3n as MemberId
const TERM = 5 as Term

const setup = () => {
  const clock = new HandClock()
  const network = new FakeQueries()
  const leadership = { leader: OTHER }
  const calls = new LeaderCalls({ self: SELF, leadership, network, clock, timeoutMs: 1000, term: () => TERM })
  const ask = (isRepeatable = true): LeaderResult<string>[] => {
    const answers: LeaderResult<string>[] = []
    const asked = calls.ask({
      method: quoratepeer.QueryService.methods.version,
      request: new quoratepeer.VersionRequest(),
      isRepeatable,
      local: async () => okLeaderResult('here'),
      read: ({ server }) => (server === '' ? undefined : okLeaderResult(server)),
    })
    void asked.then((answer) => answers.push(answer))
    return answers
  }
  /** Leaves the queries unanswered. Returns a function for each, in order, that answers it; '' is a refusal. */
  const hold = (): ((server: string) => Promise<void>)[] => {
    const respond: ((server: string) => Promise<void>)[] = []
    network.answer = () =>
      new Promise((resolve) =>
        respond.push((server) => {
          resolve(version(server))
          return clock.settle()
        }),
      )
    return respond
  }
  return { clock, network, leadership, calls, ask, hold }
}

const version = (server: string): Uint8Array => {
  const response = new quoratepeer.VersionResponse()
  response.server = server
  return quoratepeer.VersionResponseCodec.encode(response)
}

t.test('an attempt gets only the time that the call has left', async (t) => {
  const { clock, network, ask } = setup()
  const limits: number[] = []
  network.answer = async (_to, _request, timeoutMs) => {
    limits.push(timeoutMs)
    return version(limits.length < 3 ? '' : '3.7.1')
  }
  const answers = ask()
  await clock.advance(100)
  t.same([limits, answers], [[1000, 950, 900], [okLeaderResult('3.7.1')]])
})

t.test('the start of a term repeats an attempt at once, and the first answer of the two counts', async (t) => {
  for (const [refused, answered] of [
    [undefined, 0],
    [undefined, 1],
    [0, 1],
    [1, 0],
  ] as const) {
    const { clock, calls, ask, hold } = setup()
    const respond = hold()
    const answers = ask()
    calls.onTermStart(TERM)
    await clock.settle()
    if (refused !== undefined) await respond[refused]!('')
    await respond[answered]!('leader')
    t.same([answers, respond.length, clock.timers], [[okLeaderResult('leader')], 2, 0], `${refused}, ${answered}`)
  }
})

t.test('the answer of a leader that has a successor does not count', async (t) => {
  for (const startsTerm of [false, true]) {
    const { clock, leadership, calls, ask, hold } = setup()
    const respond = hold()
    const answers = ask()
    if (startsTerm) calls.onTermStart(TERM)
    await clock.settle()
    leadership.leader = THIRD
    calls.onLeader()
    await clock.settle()
    for (const old of respond.slice(0, -1)) await old('deposed')
    t.same(answers, [])
    await respond.at(-1)!('successor')
    t.same(answers, [okLeaderResult('successor')])
  }
})

t.test('a leader that is not ready at the start of its term is asked again soon, then ever more rarely', async (t) => {
  const { clock, network, calls, ask } = setup()
  const askedAtMs: number[] = []
  network.answer = async (_to, _request, timeoutMs) => {
    askedAtMs.push(1000 - timeoutMs)
    return version('')
  }
  ask()
  await clock.advance(60)
  calls.onTermStart(TERM)
  await clock.advance(170)
  t.same(askedAtMs, [0, 50, 60, 70, 90, 130, 180, 230])
})

t.test('no attempt is repeated for a past term, or if it is not repeatable', async (t) => {
  for (const [isRepeatable, term] of [
    [true, TERM - 1],
    [false, TERM],
  ] as const) {
    const { clock, calls, ask, hold } = setup()
    const respond = hold()
    ask(isRepeatable)
    calls.onTermStart(term as Term)
    await clock.advance(500)
    t.equal(respond.length, 1)
  }
})

t.test('an unexpected error is thrown instead of being returned as a refusal', async (t) => {
  const { clock, network, calls } = setup()
  network.answer = async () => {
    throw new TypeError('a bug')
  }
  const asked = calls.ask({
    method: quoratepeer.QueryService.methods.version,
    request: new quoratepeer.VersionRequest(),
    local: async () => undefined,
    read: () => undefined,
  })
  await rejects(t, asked, { message: 'a bug' })
  await clock.settle()
})

t.test('an overtaken attempt may fail after its call has ended', async (t) => {
  const { clock, network, calls, ask } = setup()
  const attempt = Promise.withResolvers<Uint8Array>()
  network.answer = () => attempt.promise
  const answers = ask()
  calls.close()
  await clock.settle()
  attempt.reject(new TypeError('late'))
  await new Promise(setImmediate)
  t.same(answers, [refusedWith(errors.stopped)])
})

t.test('close ends waiting and later calls at once', async (t) => {
  const { clock, leadership, calls, ask } = setup()
  leadership.leader = 0n as MemberId
  const all = Array.from({ length: 50 }, () => ask())
  await clock.advance(70)
  calls.close()
  all.push(ask())
  await clock.settle()
  t.same(
    all.map(([answer]) => answer),
    all.map(() => refusedWith(errors.stopped)),
  )
  t.equal(clock.timers, 0)
})

t.test('statuses survive a peer query', async (t) => {
  const { memberNotFound, learnerNotReady, notLeader, stopped, timeoutWaitAppliedIndex } = errors
  const passed = (status: Parameters<typeof queryStatus>[0]) =>
    readQueryStatus(queryStatus(status, memberNotFound), memberNotFound)
  t.equal(passed(undefined), 'ok')
  t.equal(readQueryStatus(undefined, memberNotFound), 'ok')
  t.equal(passed(memberNotFound), memberNotFound)
  t.equal(passed(learnerNotReady), learnerNotReady, 'the error of the catalogue itself')
  for (const status of [notLeader, stopped, timeoutWaitAppliedIndex]) t.equal(passed(status), 'again')
  t.same(passed({ code: 9, message: 'of a later version' }), { code: 9, message: 'of a later version' })
  const odd = queryStatus({ code: 9, message: 'x' })
  odd.grpcCode = 99
  t.same(readQueryStatus(odd, memberNotFound), { code: 2, message: 'x' })
})
