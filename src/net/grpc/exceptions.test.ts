import t from 'tap'
import { throws } from '#support/match.ts'
import { Bench, type Message } from '#support/net/grpc.ts'
import { framed } from '#support/net.ts'
import { Invoker } from '../../api/invoker/index.ts'
import { type Codec, Code, type Edge, asFatal, isFatal, streamMethod, unaryMethod } from '../../env/index.ts'

const [FINE, BAD_REQUEST, BAD_RESPONSE, BAD_SERVICE, BAD_STATE] = [1, 2, 3, 4, 5]
const failAt = (bytes: Uint8Array, trigger: number): Uint8Array => {
  if (bytes[0] === trigger) throw trigger === BAD_STATE ? asFatal(new TypeError('state')) : new TypeError('bug')
  return bytes
}
const CODEC: Codec<Message> = {
  decode: (bytes, start, end) => failAt(bytes.subarray(start, end), BAD_REQUEST),
  encode: (message) => failAt(message as Uint8Array, BAD_RESPONSE),
}

function scene() {
  const seen = { contained: 0, canceled: 0 }
  const edge: Edge = {
    contain(error) {
      if (isFatal(error)) throw error
      seen.contained++
      return { code: Code.internal, message: '' }
    },
  }
  const serve = (request: Message): Message => failAt(failAt(request as Uint8Array, BAD_SERVICE), BAD_STATE)
  const codecs = { request: CODEC, response: CODEC }
  const methods = [
    unaryMethod<Message, Message>({ ...codecs, name: 'Put', handle: (request, call) => call.respond(serve(request)) }),
    streamMethod<Message, Message>({
      ...codecs,
      name: 'Watch',
      kind: 'bidi_stream',
      open: (call) => ({
        onMessage: (request) => void call.send(serve(request)),
        onHalfClose: () => void serve(Buffer.of(BAD_SERVICE)),
        onCancel: () => void seen.canceled++,
        onDrain: () => undefined,
      }),
    }),
  ]
  const { clock } = new Bench()
  const bench = new Bench({ clock, invoker: new Invoker({ services: [{ name: 'T', methods }], clock, edge }) })
  return { seen, clock, bench }
}

t.test('a bug in a decoder, a service or an encoder ends only its call', async (t) => {
  const { seen, clock, bench } = scene()
  const client = bench.connect()
  const call = (method: string, byte: number, ends?: boolean) =>
    client.call(method, {}, [framed(Buffer.of(byte))], ends)
  const failed = ['Put', 'Watch'].flatMap((method) =>
    [BAD_REQUEST, BAD_RESPONSE, BAD_SERVICE].map((byte) => call(method, byte)),
  )
  failed.push(call('Watch', FINE, true))
  const fine = call('Put', FINE)
  await clock.settle()
  t.same(new Set(failed.map(({ end }) => end)), new Set(['status 13']))
  t.equal(fine.end, 'status 0')
  t.same(seen, { contained: 7, canceled: 4 }, 'each stream tells its service, which releases its watchers')
  t.equal(bench.server.openCallCount, 0)
})

t.test('a bug while frames are written closes the connection, and releases its calls', async (t) => {
  const { seen, clock, bench } = scene()
  const [broken, other] = [bench.connect(), bench.connect()]
  await clock.settle()
  broken.write = () => void failAt(Buffer.of(BAD_SERVICE), BAD_SERVICE)
  broken.call('Watch')
  const fine = other.call('Put')
  await clock.settle()
  t.same([broken.destroyed, fine.end, seen], [true, 'status 0', { contained: 1, canceled: 1 }])
  t.same([bench.server.connectionCount, bench.server.openCallCount], [1, 0])
})

t.test('an exception of the state passes every guard', async (t) => {
  for (const method of ['Put', 'Watch']) {
    const client = scene().bench.connect()
    throws(t, () => client.call(method, {}, [framed(Buffer.of(BAD_STATE))]), { message: 'state' })
  }
})
