import t from 'tap'
import {
  type ServerCall,
  type CallGate,
  type CallObserver,
  type Caller,
  type CancelCause,
  Code,
  type Codec,
  MEMBER,
  type StreamCall,
  type StreamHandler,
  type UnaryCall,
  streamMethod,
  unaryMethod,
} from '../../env/index.ts'
import { HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'
import { Invoker } from './invoker.ts'
import { CallFailed } from './local-call.ts'
import { LocalChannel } from './local-channel.ts'
import { LocalStream } from './local-stream.ts'
import { LocalUnary } from './local-unary.ts'

const text: Codec<string> = {
  decode: (bytes, start, end) => Buffer.from(bytes.subarray(start, end)).toString(),
  encode: (message) => Buffer.from(message),
}
const SERVICE = { name: 'Talk' }
const ASK = { name: 'Ask', kind: 'unary', request: text, response: text } as const
const CHAT = { name: 'Chat', kind: 'bidi_stream', request: text, response: text } as const
const ORIGIN: ServerCall = {
  metadata: { get: (name) => `${name} of the client` },
  peer: 'client:1',
  deadlineMs: undefined,
}

/** Service whose calls the test answers. */
function setUp(gate?: CallGate) {
  const clock = new HandClock()
  const asked: { request: string; call: UnaryCall<string>; caller: Caller; canceled: CancelCause[] }[] = []
  const chats: { call: StreamCall<string>; heard: string[]; handler: StreamHandler<string> }[] = []
  const counted: string[] = []
  const observer: CallObserver = {
    started: ({ method }) => counted.push(`started ${method}`),
    received: ({ method }) => counted.push(`received ${method}`),
    sent: ({ method }) => counted.push(`sent ${method}`),
    handled: ({ method }, code) => counted.push(`handled ${method} ${code}`),
  }
  const methods = [
    unaryMethod<string, string>({
      ...ASK,
      handle: (request, call, caller) => {
        const canceled: CancelCause[] = []
        call.onCancel((cause) => canceled.push(cause))
        asked.push({ request, call, caller, canceled })
      },
    }),
    streamMethod<string, string>({
      ...CHAT,
      open: (call) => {
        const heard: string[] = []
        const handler: StreamHandler<string> = {
          onMessage: (message) => heard.push(message),
          onHalfClose: () => heard.push('(half-closed)'),
          onCancel: (cause) => heard.push(`(${cause})`),
          onDrain: () => heard.push('(drain)'),
        }
        chats.push({ call, heard, handler })
        return handler
      },
    }),
  ]
  const identify = ({ metadata }: ServerCall): Caller => ({
    kind: 'user',
    name: metadata.get('token')!,
    authRevision: 1,
  })
  const invoker = new Invoker({ services: [{ ...SERVICE, methods }], clock, gate, observer, identify })
  return { clock, channel: new LocalChannel(invoker, clock), asked, chats, counted }
}

const failureOf = (call: Promise<unknown>): Promise<unknown> =>
  call.then(
    () => 'an answer',
    (error: unknown) => (error instanceof CallFailed ? error.status : error),
  )

t.test('answers unary calls on behalf of the client of the origin or another caller', async (t) => {
  const { channel, asked, counted } = setUp()
  const answer = channel.unary(SERVICE, ASK, 'how?', { origin: ORIGIN })
  matches(t, asked[0], { request: 'how?', caller: { kind: 'user', name: 'token of the client' }, canceled: [] })
  t.equal(asked[0]!.call.peer, 'client:1')
  asked[0]!.call.respond('so')
  asked[0]!.call.fail({ code: Code.internal, message: 'late' })
  t.equal(await answer, 'so')
  t.same(counted, ['started Ask', 'received Ask', 'sent Ask', 'handled Ask 0'])
  void channel.unary(SERVICE, ASK, 'again', { origin: ORIGIN, caller: MEMBER })
  t.equal(asked[1]!.caller, MEMBER)
})

t.test(
  'a unary call fails with the status of the service or the gate, at its deadline, or with its signal',
  async (t) => {
    const refusal = { code: Code.unavailable, message: 'closed' }
    const gate: CallGate = { unary: () => refusal, openStream: () => refusal, closeStream: () => undefined }
    t.equal(await failureOf(setUp(gate).channel.unary(SERVICE, ASK, '', { origin: ORIGIN })), refusal)

    const { channel, asked, clock } = setUp()
    const failed = failureOf(channel.unary(SERVICE, ASK, '', { origin: ORIGIN }))
    asked[0]!.call.fail(refusal)
    t.equal(await failed, refusal)

    const late = failureOf(channel.unary(SERVICE, ASK, '', { origin: ORIGIN, deadlineMs: 2 ** 31 + 5 }))
    clock.tick(2 ** 31 + 4)
    t.same(asked[1]!.canceled, [])
    clock.tick(1)
    matches(t, await late, { code: Code.deadlineExceeded })
    t.same(asked[1]!.canceled, ['deadline'])
    matches(t, await failureOf(channel.unary(SERVICE, ASK, '', { origin: ORIGIN, deadlineMs: 1 })), { code: 4 })

    const gone = new AbortController()
    const options = { origin: ORIGIN, signal: gone.signal, deadlineMs: 2 ** 33 }
    const canceled = failureOf(channel.unary(SERVICE, ASK, '', options))
    gone.abort()
    matches(t, await canceled, { code: Code.canceled, message: 'context canceled' })
    t.same(asked[2]!.canceled, ['canceled'])
    t.equal(clock.timers, 0)
    matches(t, await failureOf(channel.unary(SERVICE, ASK, '', options)), { code: Code.canceled })
    t.equal(asked.length, 3, 'what was canceled before is never asked')
    matches(t, await failureOf(channel.unary(SERVICE, { ...ASK, name: 'Other' }, '', options)), { code: 12 })
  },
)

t.test('a stream delivers after the service has returned, pauses, and applies back-pressure', async (t) => {
  const { channel, chats, clock } = setUp()
  const heard: string[] = []
  const receiver = {
    onMessage: (message: string) => heard.push(message.slice(0, 5)),
    onEnd: ({ code }: { code: number }) => heard.push(`(end ${code})`),
  }
  const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))
  const stream = channel.stream(SERVICE, CHAT, receiver, { origin: ORIGIN })
  const chat = chats[0]!
  stream.request('hello')
  t.equal(chat.call.send('one'), true)
  t.same([chat.heard, heard], [['hello'], []])
  await turn()
  t.same(heard, ['one'])
  stream.pause()
  t.equal(chat.call.send('two'), true)
  t.equal(chat.call.send(`three${'.'.repeat(2 ** 20)}`), false)
  t.equal(chat.call.send('four'), false)
  await turn()
  t.same([heard, chat.heard], [['one'], ['hello']])
  t.ok(chat.call.bufferedBytes > 2 ** 20)
  stream.resume()
  await turn()
  t.same(
    [heard, chat.heard],
    [
      ['one', 'two', 'three', 'four'],
      ['hello', '(drain)'],
    ],
  )
  t.equal(chat.call.bufferedBytes, 0)
  stream.halfClose()
  chat.call.send('bye')
  chat.call.end()
  chat.call.send('nothing')
  stream.request('nothing')
  await turn()
  t.same(heard.slice(4), ['bye', '(end 0)'])
  t.equal(chat.heard.at(-1), '(half-closed)')
  t.equal(clock.timers, 0)
})

t.test('a stream that its client cancels ends silently; any other end is reported', async (t) => {
  const { channel, chats, clock, counted } = setUp()
  const ends: number[] = []
  const receiver = { onMessage: () => ends.push(-1), onEnd: ({ code }: { code: number }) => ends.push(code) }
  const stream = channel.stream(SERVICE, CHAT, receiver, { origin: ORIGIN })
  chats[0]!.call.send('unread')
  stream.cancel()
  stream.cancel()
  channel.stream(SERVICE, CHAT, receiver, { origin: ORIGIN, deadlineMs: 10 })
  clock.tick(10)
  await Promise.resolve()
  t.same(ends, [Code.deadlineExceeded])
  t.same([chats[0]!.heard, chats[1]!.heard], [['(canceled)'], ['(deadline)']])
  t.same(
    counted.filter((line) => line.startsWith('handled')),
    ['handled Chat 1', 'handled Chat 4'],
  )
})

t.test('reads messages one by one and cancels the stream when the loop ends early', async (t) => {
  const { channel, chats } = setUp()
  const read: string[] = []
  const loop = (async () => {
    for await (const message of channel.messages(SERVICE, CHAT, 'go', { origin: ORIGIN })) {
      read.push(message)
      if (message === 'last') break
    }
  })()
  await Promise.resolve()
  const { call, heard } = chats[0]!
  for (const message of ['first', 'second', 'last', 'never']) call.send(message)
  await loop
  t.same(read, ['first', 'second', 'last'])
  t.same(heard, ['go', '(canceled)'])

  const ended = (async () => {
    for await (const message of channel.messages(SERVICE, CHAT, '', { origin: ORIGIN })) read.push(message)
  })()
  await Promise.resolve()
  chats[1]!.call.end()
  await ended
  const failed = failureOf(channel.messages(SERVICE, CHAT, '', { origin: ORIGIN }).next())
  chats[2]!.call.fail({ code: Code.aborted, message: 'no' })
  matches(t, await failed, { code: Code.aborted })
})

t.test('a bug in a codec ends the call, and a stream delivers nothing after the gap', async (t) => {
  const failAt = (message: string, trigger: string): string => (message === trigger ? JSON.parse('{') : message)
  const response: Codec<string> = {
    encode: (message) => text.encode(failAt(message, 'encode')),
    decode: (...range) => failAt(text.decode(...range), 'decode'),
  }
  const methods = [
    unaryMethod<string, string>({ ...ASK, response, handle: (request, call) => call.respond(request) }),
    streamMethod<string, string>({
      ...CHAT,
      response,
      open: (call) => ({
        onMessage: (request) => ['before', request, 'after'].forEach((message) => call.send(message)),
        onHalfClose: () => undefined,
        onCancel: () => undefined,
        onDrain: () => undefined,
      }),
    }),
  ]
  const clock = new HandClock()
  const edge = { contain: () => ({ code: Code.internal, message: 'contained' }) }
  const invoker = new Invoker({ services: [{ ...SERVICE, methods }], clock, edge })
  for (const request of ['encode', 'decode']) {
    const seen: unknown[] = []
    const unary = { resolve: (found: unknown) => seen.push(found), reject: ({ message }: Error) => seen.push(message) }
    new LocalUnary(invoker, invoker.find('/Talk/Ask') as never, clock, { origin: ORIGIN }, unary).start(request)
    const stream = new LocalStream(
      invoker,
      invoker.find('/Talk/Chat') as never,
      clock,
      { origin: ORIGIN },
      {
        onMessage: (message) => seen.push(message),
        onEnd: ({ message }) => seen.push(message),
      },
    )
    stream.open()
    stream.request(request)
    await clock.settle()
    t.same(seen, ['contained', 'before', 'contained'], request)
  }
})

t.test('a call ends at its deadline although its timer fires just before it', async (t) => {
  const { channel, asked, clock } = setUp()
  // Timers of Node.js may fire up to a millisecond early.
  const after = clock.after.bind(clock)
  clock.after = (delayMs, callback) => after(Math.floor(delayMs), callback)
  void failureOf(channel.unary(SERVICE, ASK, '', { origin: ORIGIN, deadlineMs: 10.75 }))
  clock.lookMs = 0.5
  clock.tick(20)
  t.same(asked[0]!.canceled, ['deadline'])
})
