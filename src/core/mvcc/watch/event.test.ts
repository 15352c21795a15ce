import t from 'tap'
import { encodeDeletion, encodeKeyValue, mvccpb } from '../../../proto/index.ts'
import { NO_LEASE } from '../../../base/index.ts'
import { encodeEvent } from './event.ts'
import { bytes, key } from '#support/core/mvcc/watch.ts'

t.test('encodes like the codec of mvccpb.Event', async (t) => {
  for (const length of [0, 1, 100, 127, 128, 16_383, 16_384, 3_000_000]) {
    const value = new Uint8Array(length).fill(7)
    const kv = encodeKeyValue(key('k'), 2, 3, 4, value, NO_LEASE)
    const cases = [
      { kind: 'put', type: mvccpb.EventType.PUT, kv, prevKv: undefined },
      { kind: 'put', type: mvccpb.EventType.PUT, kv, prevKv: kv },
      { kind: 'delete', type: mvccpb.EventType.DELETE, kv: encodeDeletion(key('k'), 3), prevKv: kv },
      { kind: 'delete', type: mvccpb.EventType.DELETE, kv: encodeDeletion(key('k'), 3), prevKv: undefined },
    ] as const
    for (const { kind, type, kv: current, prevKv } of cases) {
      const want = mvccpb.EventCodec.encode(Object.assign(new mvccpb.Event(), { type, kv: current, prevKv }))
      const got = encodeEvent({ kind, kv: current }, prevKv)
      t.ok(Buffer.compare(got, want) === 0, `${kind}, ${length} bytes, prev_kv ${prevKv !== undefined}`)
    }
  }
})

t.test('a put has no type field, a delete starts with it', async (t) => {
  t.same(encodeEvent({ kind: 'put', kv: bytes('ab') }, undefined), Buffer.from('12026162', 'hex'))
  t.same(encodeEvent({ kind: 'delete', kv: bytes('a') }, bytes('b')), Buffer.from('08011201611a0162', 'hex'))
})
