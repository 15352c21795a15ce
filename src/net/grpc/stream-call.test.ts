import t from 'tap'
import { HandClock } from '#support/env.ts'
import { framed } from '#support/net.ts'
import { Bench } from '#support/net/grpc.ts'
import { Invoker } from '../../api/invoker/index.ts'
import { ANONYMOUS, type Codec, streamMethod } from '../../env/index.ts'

const BYTE: Codec<number> = { decode: (bytes, start = 0) => bytes[start]!, encode: (byte) => Buffer.of(byte) }

t.test('any number of requests wait, in order, while the token of their stream is checked', async (t) => {
  const heard: unknown[] = []
  const hear = (event: unknown = 'end'): void => void heard.push(event)
  const open = () => ({ onMessage: hear, onHalfClose: hear, onCancel: hear, onDrain: hear })
  const methods = [streamMethod({ name: 'Watch', kind: 'bidi_stream', request: BYTE, response: BYTE, open })]
  let checks = 0
  const invoker = new Invoker({
    services: [{ name: 'T', methods }],
    clock: new HandClock(),
    identify: () => (checks++ % 1200 === 0 ? undefined : ANONYMOUS),
    identifyLater: async () => ANONYMOUS,
  })
  const bench = new Bench({ invoker })
  const sent = Array.from({ length: 2400 }, (_, i) => i % 251)
  const exchange = bench.connect().call(
    'Watch',
    {},
    sent.map((byte) => framed(Buffer.of(byte))),
    true,
  )
  await bench.clock.settle()
  t.same([exchange.end, heard.join()], [undefined, [...sent, 'end'].join()])
})
