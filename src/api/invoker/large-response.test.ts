// Large responses of calls from inside the process.

import { isDeepStrictEqual } from 'node:util'
import t from 'tap'
import { type SeededRandom, seededRandom, seedsToRun } from '#support/base.ts'
import {
  Code,
  type Codec,
  type StreamCall,
  type UnaryCall,
  streamMethod,
  unaryMethod,
  TURN_MS,
} from '../../env/index.ts'
import { HandClock } from '#support/env.ts'
import { etcdserverpb } from '../../proto/index.ts'
import { Invoker } from './invoker.ts'
import type { CallFailed } from './local-call.ts'
import { LocalChannel } from './local-channel.ts'
import { PART_BYTES } from './part-decoder.ts'
import { ProbeSource } from '#support/api/invoker.ts'

const { RangeResponse, ResponseOp, TxnResponse, TxnResponseCodec } = etcdserverpb
const SERVICE = { name: 'T' }
const make = <T extends object>(Message: new () => T, fields: Partial<T>): T => Object.assign(new Message(), fields)

function setUp() {
  const clock = new HandClock()
  const decoded = { sizeBytes: 0 }
  const codec: Codec<unknown> = {
    decode: (bytes, start, end) => {
      decoded.sizeBytes += end - start
      return TxnResponseCodec.decode(bytes, start, end)
    },
    encode: () => new Uint8Array(0),
    source: (message) => (message instanceof ProbeSource ? message : undefined),
  }
  const ask = { name: 'Ask', kind: 'unary', request: codec, response: codec } as const
  const chat = { name: 'Chat', kind: 'bidi_stream', request: codec, response: codec } as const
  const [asked, chats]: [UnaryCall<unknown>[], StreamCall<unknown>[]] = [[], []]
  const nothing = (): void => undefined
  const handler = { onMessage: nothing, onHalfClose: nothing, onCancel: nothing, onDrain: nothing }
  const methods = [
    unaryMethod({ ...ask, handle: (_request, call) => asked.push(call) }),
    streamMethod({ ...chat, open: (call) => (chats.push(call), handler) }),
  ]
  const channel = new LocalChannel(new Invoker({ services: [{ ...SERVICE, methods }], clock }), clock)
  const gone = new AbortController()
  const origin = { metadata: { get: () => undefined }, peer: '', deadlineMs: undefined }
  const options = { origin, signal: gone.signal, deadlineMs: 1000 }
  /** Messages, and codes of failures and ends. */
  const heard: unknown[] = []
  return {
    clock,
    decoded,
    asked,
    chats,
    gone,
    heard,
    ask: () =>
      void channel.unary(SERVICE, ask, undefined, options).then(
        (response) => heard.push(response),
        ({ status }: CallFailed) => heard.push(status.code),
      ),
    chat: () =>
      channel.stream(
        SERVICE,
        chat,
        { onMessage: (each) => heard.push(each), onEnd: ({ code }) => heard.push(code) },
        options,
      ),
  }
}

const rangeOf = (kvs: Uint8Array[], count = 0): etcdserverpb.ResponseOp =>
  make(ResponseOp, { responseRange: make(RangeResponse, { kvs, count }) })
const LARGE = TxnResponseCodec.encode(
  make(TxnResponse, { responses: [rangeOf(new Array<Uint8Array>(4000).fill(new Uint8Array(1000)))] }),
)

function randomTxn(random: SeededRandom, depth: number): etcdserverpb.TxnResponse {
  const pairs = (count: number, sizeBytes: number): Uint8Array[] =>
    Array.from({ length: count }, () => new Uint8Array(random.below(sizeBytes)).fill(random.below(256)))
  const ops = [
    () => rangeOf(pairs(random.below(3), 200_000), random.below(3)),
    () => rangeOf(pairs(random.below(2000), 200), random.below(3)),
    () => make(ResponseOp, { responsePut: make(etcdserverpb.PutResponse, { prevKv: pairs(1, 200_000)[0] }) }),
    () => make(ResponseOp, { responseTxn: depth > 0 ? randomTxn(random, depth - 1) : new TxnResponse() }),
  ]
  return make(TxnResponse, {
    header: make(etcdserverpb.ResponseHeader, { revision: random.below(3) }),
    succeeded: random.chance(50),
    responses: Array.from({ length: random.below(6) }, () => random.pick(ops)()),
  })
}

t.test('the joined parts are the message that is decoded at once', async (t) => {
  for (const seed of seedsToRun(24)) {
    const random = seededRandom(seed)
    const bytes = new Uint8Array(TxnResponseCodec.encode(randomTxn(random, 3)))
    const source = Object.assign(new ProbeSource(bytes), { nextBytes: () => random.pick([0, 1, 70_000, 250_000]) })
    const { clock, ask, asked, heard } = setUp()
    ask()
    asked[0]!.respond(source)
    await clock.settle()
    t.ok(isDeepStrictEqual(heard, [TxnResponseCodec.decode(bytes)]) && source.closeCount === 1, `seed ${seed}`)
  }
})

t.test('all calls together decode a bounded amount per turn', async (t) => {
  const { clock, ask, asked, heard, decoded } = setUp()
  for (let i = 0; i < 5; i++) ask()
  for (const call of asked) call.respond(new ProbeSource(LARGE))
  // A step looks at the clock once.
  clock.lookMs = TURN_MS / 16
  let mostBytes = 0
  for (; await clock.turn(); decoded.sizeBytes = 0) mostBytes = Math.max(mostBytes, decoded.sizeBytes)
  t.equal(heard.length, 5)
  t.ok(mostBytes <= 16 * PART_BYTES, `${mostBytes} bytes`)
})

t.test('a response that is cut short or malformed fails its call', async (t) => {
  for (const bytes of [LARGE.subarray(0, 100_000), Uint8Array.of(0x0a, 1, 0xff)]) {
    const { clock, ask, asked, heard } = setUp()
    ask()
    asked[0]!.respond(new ProbeSource(bytes))
    await clock.settle()
    t.same(heard, [Code.internal])
  }
})

t.test('every end of a call closes its sources once', async (t) => {
  for (const code of [Code.canceled, Code.deadlineExceeded, Code.outOfRange]) {
    for (const isStream of [false, true]) {
      const { clock, ask, chat, asked, chats, gone, heard } = setUp()
      const sources = [1, 2, 3].map(() => Object.assign(new ProbeSource(LARGE), { isSlow: true }))
      const respond = (source: ProbeSource) => (isStream ? chats[0]!.send(source) : asked[0]!.respond(source))
      if (isStream) chat()
      else ask()
      respond(sources[0]!)
      respond(sources[1]!)
      chats[0]?.end()
      await clock.settle()
      sources[0]!.answer()
      await clock.settle()
      if (code === Code.canceled) gone.abort()
      else if (code === Code.deadlineExceeded) clock.tick(1000)
      else sources[0]!.fail({ code, message: '' })
      respond(sources[2]!)
      sources[0]!.answer()
      await clock.settle()
      t.same([heard, sources.map(({ closeCount }) => closeCount), clock.timers], [[code], [1, 1, 1], 0])
    }
  }
})

t.test('a paused stream pulls nothing, and a canceled one closes its source', async (t) => {
  const { clock, chat, chats, heard } = setUp()
  const stream = chat()
  const source = new ProbeSource(LARGE)
  t.equal(chats[0]!.send(source), false)
  clock.lookMs = TURN_MS / 64
  await clock.turn()
  stream.pause()
  const { pulledBytes } = source
  await clock.settle()
  t.ok(pulledBytes > 0 && source.pulledBytes === pulledBytes)
  stream.cancel()
  await clock.settle()
  t.same([heard, source.closeCount], [[], 1])
})
