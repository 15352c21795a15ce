// Streams whose callers are identified for each request, some of them later than others.
import t from 'tap'
import { matches } from '#support/match.ts'
import { ANONYMOUS, type Caller, type Status, type StreamHandler } from '../../env/index.ts'
import { AuthenticatingStream, WAITING_REQUESTS_MAX } from './authenticating-stream.ts'

const user = (name: string): Caller => ({ kind: 'user', name, authRevision: 1 })
const nameOf = (caller: Caller | undefined): string => (caller?.kind === 'user' ? caller.name : (caller?.kind ?? '-'))

const setUp = (first?: Caller) => {
  const seen: string[] = []
  const state = { caller: first, isClosed: false }
  const pending: { tell: (caller: Caller) => void; gaveUp: AbortSignal }[] = []
  const handler: StreamHandler<unknown> = {
    onMessage: (message, caller) => seen.push(`${String(message)} by ${nameOf(caller)}`),
    onHalfClose: () => seen.push('half-close'),
    onCancel: (cause) => seen.push(cause),
    onDrain: () => seen.push('drain'),
  }
  const stream = new AuthenticatingStream({
    callerNow: () => state.caller,
    callerLater: (gaveUp) => new Promise((tell) => pending.push({ tell, gaveUp })),
    open: (caller) => {
      seen.push(`open by ${nameOf(caller)}`)
      return state.isClosed ? undefined : handler
    },
    fail: ({ message }: Status) => seen.push(message),
    onException: (error) => seen.push(String(error)),
  })
  const settle = async (caller: Caller): Promise<void> => {
    state.caller = caller
    pending.shift()!.tell(caller)
    await new Promise(setImmediate)
  }
  return { seen, state, pending, stream, settle, handler }
}

t.test('an exception of a request that had to wait is reported, not left to the process', async (t) => {
  const { seen, stream, settle, handler } = setUp()
  handler.onMessage = () => {
    throw new TypeError('bug')
  }
  stream.onMessage('a')
  await settle(ANONYMOUS)
  t.same(seen, ['open by anonymous', 'TypeError: bug'])
})

t.test('requests of callers that are known at once are handled in the same turn', async (t) => {
  const { seen, state, stream } = setUp(ANONYMOUS)
  stream.onMessage('a')
  state.caller = user('ann')
  stream.onMessage('b')
  stream.onDrain()
  stream.onHalfClose()
  stream.onCancel('canceled')
  const expected = ['open by anonymous', 'a by anonymous', 'b by ann', 'drain', 'half-close', 'canceled']
  t.same(seen, expected)
  stream.onMessage('late')
  t.same(seen, expected, 'nothing follows')
})

t.test('requests wait in order while a caller is being identified', async (t) => {
  const { seen, state, stream, settle } = setUp()
  stream.onMessage('a')
  stream.onMessage('b')
  t.same(seen, [])
  await settle(user('ann'))
  t.same(seen.splice(0), ['open by ann', 'a by ann', 'b by ann'])
  state.caller = undefined
  stream.onMessage('c')
  stream.onMessage('d')
  stream.onHalfClose()
  t.same(seen, [])
  await settle(user('bob'))
  t.same(seen, ['c by bob', 'd by bob', 'half-close'])
})

t.test('gives up identifying a caller whose client has left', async (t) => {
  const { seen, pending, stream, settle } = setUp()
  stream.onMessage('a')
  stream.onCancel('deadline')
  t.equal(pending[0]!.gaveUp.aborted, true)
  await settle(user('ann'))
  t.same(seen, [], 'the service never hears of it')
})

t.test('a service that refuses the stream gets no requests', async (t) => {
  const { seen, state, stream, settle } = setUp()
  state.isClosed = true
  stream.onMessage('a')
  await settle(user('ann'))
  t.same(seen, ['open by ann'])
  t.equal(stream.isOver, true)
})

t.test('limits the number of waiting requests', async (t) => {
  const { seen, pending, stream } = setUp()
  for (let i = 0; i < WAITING_REQUESTS_MAX; i++) stream.onMessage(i)
  t.same(seen, [])
  stream.onMessage('one more')
  matches(t, seen, [/too many requests/])
  t.equal(pending[0]!.gaveUp.aborted, true)
})
