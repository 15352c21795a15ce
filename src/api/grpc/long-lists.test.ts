import t from 'tap'
import type { UnaryCall } from '../../env/index.ts'
import { Puller } from '#support/api/invoker.ts'
import { HandClock } from '#support/env.ts'
import { etcdserverpb } from '../../proto/index.ts'
import { LongListResponder } from './long-lists.ts'

const { LeaseTimeToLiveResponse: Response, LeaseTimeToLiveResponseCodec: codec } = etcdserverpb

t.test('a list of any length arrives as the bytes of the whole response, in small pieces', async (t) => {
  const clock = new HandClock()
  const lists = new LongListResponder<etcdserverpb.LeaseTimeToLiveResponse, Uint8Array>(
    { codec, create: () => new Response(), set: (to, keys) => (to.keys = [...keys]), bytesOf: ({ length }) => length },
    clock,
  )
  for (const [count, keyBytes] of [
    [0, 1],
    [2048, 5],
    [2049, 5],
    [9000, 5],
    [40, 30_000],
  ] as const) {
    const keys = Array.from({ length: count }, (_, i) => Buffer.from(String(i).padEnd(keyBytes)))
    const pieces: Uint8Array[] = []
    const respond = (response: etcdserverpb.LeaseTimeToLiveResponse): void => {
      const source = lists.codec.source!(response)
      if (source === undefined) return void pieces.push(codec.encode(response))
      pieces.push(...new Puller(source).pullAll())
    }
    const call = { canceled: false, respond } as UnaryCall<etcdserverpb.LeaseTimeToLiveResponse>
    lists.respond(call, Object.assign(new Response(), { ttl: 7 }), keys)
    await clock.settle()
    t.ok(Buffer.concat(pieces).equals(codec.encode(Object.assign(new Response(), { ttl: 7, keys }))), `${count} keys`)
    t.ok(pieces.every(({ length }) => length < 200_000))
  }
})
