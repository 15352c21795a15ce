import t from 'tap'
import { HandClock } from '#support/env.ts'
import { Code } from '../../env/index.ts'
import { etcdserverpb } from '../../proto/index.ts'
import { type ChannelCallOptions, type GrpcChannel, createCallFailure } from './channel.ts'
import { UserChannel } from './user-channel.ts'

const { KVService, RangeRequest } = etcdserverpb

/** Starts calls, given as `[startMs, timeoutMs]`, at a server that responds to each request after `delayMs`. */
const outcomesOf = async (delayMs: () => number, calls: readonly (readonly [number, number])[]): Promise<string[]> => {
  const clock = new HandClock()
  const unary = (_service: string, _method: unknown, _request: unknown, { timeoutMs = Infinity }: ChannelCallOptions) =>
    new Promise((resolve, reject) => {
      clock.after(delayMs(), () => resolve({ token: 'token' }))
      clock.after(timeoutMs, () => reject(createCallFailure(Code.deadlineExceeded, 'late')))
    })
  const channel = new UserChannel({ unary } as unknown as GrpcChannel, { name: 'a', password: 'b' }, clock)
  const zeroMs = clock.monotonicMs()
  const outcomes: string[] = []
  for (const [i, [startMs, timeoutMs]] of calls.entries()) {
    const note = (outcome: string) => () => (outcomes[i] = `${outcome} at ${clock.monotonicMs() - zeroMs}`)
    clock.after(startMs, () => {
      channel
        .unary(KVService.name, KVService.methods.range, new RangeRequest(), { timeoutMs })
        .then(note('ok'), note('late'))
    })
  }
  for (let i = 0; i < 100; i++) await clock.advance(10)
  return outcomes
}

t.test('a short call does not fail others that share its login', async (t) => {
  const outcomes = await outcomesOf(
    () => 100,
    [
      [0, 40],
      [0, 500],
    ],
  )
  t.strictSame(outcomes, ['late at 40', 'ok at 240'])
})

t.test('a call outlasts the login of an earlier one with the same timeout', async (t) => {
  let requests = 0
  const outcomes = await outcomesOf(
    () => (requests++ === 0 ? Infinity : 10),
    [
      [0, 500],
      [490, 500],
    ],
  )
  t.strictSame(outcomes, ['late at 500', 'ok at 520'])
})

t.test('a short call does not wait for the login of a long one', async (t) => {
  const outcomes = await outcomesOf(
    () => 300,
    [
      [0, 900],
      [0, 40],
    ],
  )
  t.strictSame(outcomes, ['ok at 600', 'late at 40'])
})

t.test('the login counts against the timeout', async (t) => {
  t.strictSame(await outcomesOf(() => 300, [[0, 500]]), ['late at 500'])
})

t.test('a call without a login is repeated while users change before it is applied, but not without end', async (t) => {
  const { name, methods } = etcdserverpb.KVService
  const attemptsOf = async (refusals: number): Promise<[number, boolean]> => {
    let attempts = 0
    const unary = async (): Promise<object> => {
      if (attempts++ < refusals)
        throw createCallFailure(Code.invalidArgument, 'etcdserver: revision of auth store is old')
      return {}
    }
    const calls = new UserChannel({ unary } as never, undefined, new HandClock())
    const isDone = await calls.unary(name, methods.put, new etcdserverpb.PutRequest()).then(Boolean, () => false)
    return [attempts, isDone]
  }
  t.same(await attemptsOf(2), [3, true])
  t.same(await attemptsOf(Infinity), [10, false])
})

t.test('a timeout ends the token only of a user who asks for that', async (t) => {
  const loginsOf = async (logsInAfterTimeout: boolean, code: Code, count = 3): Promise<number> => {
    let logins = 0
    const unary = async (_service: string, { name }: { name: string }): Promise<object> => {
      if (name === 'Authenticate') return { token: `token.${++logins}` }
      throw createCallFailure(code, 'failed')
    }
    const calls = new UserChannel({ unary } as never, { name: 'a', password: 'b', logsInAfterTimeout }, new HandClock())
    for (let i = 0; i < count; i++)
      await t.rejects(calls.unary(KVService.name, KVService.methods.range, new RangeRequest()))
    return logins
  }
  t.equal(await loginsOf(true, Code.deadlineExceeded), 2)
  t.equal(await loginsOf(true, Code.deadlineExceeded, 2), 1, 'the call that logged in keeps its token')
  t.equal(await loginsOf(true, Code.unavailable), 1)
  t.equal(await loginsOf(false, Code.deadlineExceeded), 1)
})
