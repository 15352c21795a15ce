// RangeStream over the network: its messages together equal the response of Range, in every supported order.
import { status } from '@grpc/grpc-js'
import t from 'tap'
import { etcdserverpb } from '#src/proto/index.ts'
import { rejects } from '#support/match.ts'
import { GrpcClient } from '../../support/grpc-client.ts'
import type { RangeResponse, RangeStreamResponse, TxnResponse } from '../../support/messages.ts'
import { Workbench } from '../../support/workbench.ts'

const { SortOrder, SortTarget } = etcdserverpb
const ALL = { key: Buffer.from('k'), range_end: Buffer.from('l') }
const KEYS = 300
/** Makes the messages small, since their size depends on it. */
const REQUEST_BYTES = 2000

const messagesOf = async (client: GrpcClient, request: object): Promise<RangeResponse[]> =>
  (await client.collect<RangeStreamResponse>('KV/RangeStream', request)).map((message) => message.range_response)

t.test('sorts by any target, with limits, revisions and without values', async (t) => {
  const flags = ['--max-request-bytes', String(REQUEST_BYTES)]
  const workbench = new Workbench(t)
  const client = workbench.own(new GrpcClient((await workbench.start('quorate', { flags })).endpoint))
  for (let round = 0; round < 2; round++) {
    for (let i = 0; i < KEYS; i += 1 + round) {
      const place = (i * 137 + round * 11) % KEYS
      const value = Buffer.from(`${String(place % 50).padStart(3, '0')}${'.'.repeat(place)}`)
      await client.call('KV/Put', { key: Buffer.from(`k${String(place).padStart(4, '0')}`), value })
    }
  }
  for (const sort_target of Object.values(SortTarget)) {
    for (const more of [
      {},
      { limit: '7' },
      { limit: '100' },
      { limit: '1000' },
      { revision: '200' },
      { keys_only: true },
      { count_only: true },
      { key: Buffer.from('k0001'), range_end: Buffer.alloc(0) },
      { key: Buffer.from('kx') },
    ]) {
      const request = { ...ALL, ...more, sort_target }
      const name = JSON.stringify(request)
      const expected = await client.call<RangeResponse>('KV/Range', request)
      const messages = await messagesOf(client, request)
      t.same(
        messages.flatMap(({ kvs }) => kvs),
        expected.kvs,
        name,
      )
      const { header, more: isCut, count } = messages.at(-1)!
      t.same({ header, isCut, count }, { header: expected.header, isCut: expected.more, count: expected.count }, name)
      t.ok(
        messages.slice(0, -1).every((message) => message.header === null && message.count === '0'),
        'only the last message has more than pairs',
      )
      if (expected.kvs.length >= 100 && !('keys_only' in more)) t.ok(messages.length > 3, `${messages.length} messages`)
    }
    const sorted = (await client.call<RangeResponse>('KV/Range', { ...ALL, sort_target })).kvs
    const request_range = { ...ALL, sort_target, limit: '7' }
    const inTxn = async (...more: object[]): Promise<unknown> =>
      (await client.call<TxnResponse>('KV/Txn', { success: [{ request_range }, ...more] })).responses[0]!
        .response_range!.kvs
    const starts = [
      (await client.call<RangeResponse>('KV/Range', request_range)).kvs,
      await inTxn(),
      await inTxn({ request_put: { key: Buffer.from('other') } }),
    ]
    for (const kvs of starts) t.same(kvs, sorted.slice(0, 7), 'a limit returns the start of the sorted list')
    for (const sort_order of [SortOrder.ASCEND, SortOrder.DESCEND]) {
      const request = { ...ALL, sort_target, sort_order }
      if (sort_target === SortTarget.KEY && sort_order === SortOrder.ASCEND) {
        t.equal((await messagesOf(client, request)).flatMap(({ kvs }) => kvs).length, KEYS)
      } else await rejects(t, messagesOf(client, request), { code: status.UNIMPLEMENTED }, 'as etcd refuses it')
    }
  }
})
