// The proxy in front of both kinds of members with many watchers, large responses, and requests that a member refuses.
import t from 'tap'
import { matches } from '#support/match.ts'
import type { RangeResponse, WatchResponse } from '../../support/messages.ts'
import { missingReference } from '../../support/reference-etcd.ts'
import { Workbench } from '../../support/workbench.ts'
import { Caller, b, startProxy } from './support.ts'

const STREAMS = 'grpc_server_started_total\\{.*"Watch".*\\}'
const COUNT = 2000

for (const kind of ['quorate', 'reference'] as const) {
  t.test(`in front of ${kind}`, { skip: kind === 'reference' && missingReference('3.7') }, async (t) => {
    const workbench = new Workbench(t)
    const member = await workbench.start(kind, { version: '3.7', flags: ['--max-request-bytes=200000'] })
    const { client, child, endpoint, metric } = await startProxy(workbench, member.url, ['--max-recv-bytes=8000000'])
    const streams = [client.stream<WatchResponse>('Watch/Watch'), client.stream<WatchResponse>('Watch/Watch')] as const
    const [distinct, equal] = streams
    const take = async (stream: typeof equal, count: number): Promise<WatchResponse[]> => {
      const responses = []
      while (responses.length < count) responses.push((await stream.next())!)
      return responses
    }
    for (let i = 0; i < COUNT; i++) {
      distinct.send({ create_request: { key: b(`service/${i}`) } })
      equal.send({ create_request: { key: b('config') } })
    }
    for (const stream of streams) await take(stream, COUNT)
    t.equal(await metric(STREAMS, '/metrics'), 1, 'all watchers are on one stream')

    child.signal('SIGSTOP')
    await member.kill()
    await member.restart()
    const direct = workbench.own(new Caller(member.endpoint))
    for (const key of ['config', 'service/7']) await direct.put(key, 'v')
    child.signal('SIGCONT')
    t.equal(new Set((await take(equal, COUNT)).map(({ watch_id: id, events }) => `${id} ${events.length}`)).size, COUNT)
    matches(t, await distinct.next(), { watch_id: '7' })
    t.equal(await metric(STREAMS, '/metrics'), 1, 'also after a restart')

    for (const size of [1_000_000, 2_000_000]) await t.rejects(client.watch('k'.repeat(size)), /larger than max/)
    equal.send({ progress_request: {} })
    matches(
      t,
      await equal.next(),
      { watch_id: '-1', header: { revision: '3' } },
      'other watchers outlive a request that is too large',
    )

    const values = Array.from({ length: 60 }, (_, i) => String(i % 10).repeat(100_000))
    for (const [i, value] of values.entries()) await client.put(`big/${100 + i}`, value)
    const range = { key: b('big/'), range_end: b('big0') }
    const slow = workbench.own(new Caller(endpoint)).stream('KV/RangeStream')
    slow.pause()
    slow.send(range)
    const lists = await Promise.all(
      [false, true, true].map((serializable) => client.call<RangeResponse>('KV/Range', { ...range, serializable })),
    )
    for (const { kvs } of lists)
      t.ok(kvs.map(({ value }) => String(value)).join() === values.join(), 'a list arrives whole')

    const twice = { success: [{ request_range: range }, { request_range: range }] }
    await t.rejects(client.call('KV/Txn', twice), /received message larger than max \(\d+ vs\. 8000000\)/)
    const history = await client.watch('big/', { range_end: b('big0'), prev_kv: true })
    for (let i = 0; i < 25; i++) await direct.put(`big/${200 + i}`, values[0]!)
    await take(history, 1)
    await direct.call('KV/DeleteRange', range)
    await t.rejects(take(history, 26), /received message larger than max/)
    await client.put('service/8', 'v')
    matches(t, await distinct.next(), { watch_id: '8' }, 'other watchers outlive a response that is too large')

    for (const value of ['1', '2']) {
      await client.put('own', value)
      for (const _ of ['miss', 'hit'])
        t.equal(await client.get('own', { serializable: true }), value, 'a client reads its own write')
    }
  })
}
