import t from 'tap'
import type { MemberId } from '../../base/index.ts'
import { errors, quoratepeer } from '../../proto/index.ts'
import { type LeaderResult, LeaderCalls, okLeaderResult, refusedWith } from './leader-calls.ts'
import { queryStatus, readQueryStatus } from './query-status.ts'
import { FakeQueries } from '#support/member.ts'
import { HandClock } from '#support/env.ts'
import { rejects } from '#support/match.ts'

const SELF = 1n as MemberId
const OTHER = 2n as MemberId

const setup = () => {
  const clock = new HandClock()
  const network = new FakeQueries()
  const leadership = { leader: OTHER }
  const calls = new LeaderCalls({ self: SELF, leadership, network, clock, timeoutMs: 1000 })
  const ask = (): LeaderResult<string>[] => {
    const answers: LeaderResult<string>[] = []
    const asked = calls.ask({
      method: quoratepeer.QueryService.methods.version,
      request: new quoratepeer.VersionRequest(),
      local: async () => okLeaderResult('here'),
      read: ({ server }) => (server === '' ? undefined : okLeaderResult(server)),
    })
    void asked.then((answer) => answers.push(answer))
    return answers
  }
  return { clock, network, leadership, calls, ask }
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
