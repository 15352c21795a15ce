import t from 'tap'
import type { ServerCall } from '../../env/index.ts'
import { etcdserverpb, messageOf, mvccpb } from '../../proto/index.ts'
import { CallFailed, type LocalChannel } from '../invoker/index.ts'
import { AUTH_ENABLED } from './anonymous-calls.ts'
import { InProcessClient } from './in-process-client.ts'

const { ResponseHeader, WatchCreateRequest, WatchResponse } = etcdserverpb

const eventAt = (modRevision: number): Uint8Array => {
  const kv = mvccpb.KeyValueCodec.encode(messageOf(mvccpb.KeyValue, { modRevision }))
  return mvccpb.EventCodec.encode(messageOf(mvccpb.Event, { kv }))
}

t.test('a watch that `auth enable` ends while it catches up resumes after its last event', async (t) => {
  const starts: number[] = []
  function* messages(_service: unknown, _method: unknown, { createRequest }: etcdserverpb.WatchRequest) {
    if (starts.push(createRequest!.startRevision) > 1) return
    const header = messageOf(ResponseHeader, { revision: 9 })
    yield messageOf(WatchResponse, { header, events: [eventAt(3), eventAt(4)] })
    throw new CallFailed(AUTH_ENABLED)
  }
  const client = new InProcessClient({ messages } as unknown as LocalChannel, {} as unknown as ServerCall)
  const create = messageOf(WatchCreateRequest, { startRevision: 2 })
  for await (const { events } of client.watch(create, new AbortController().signal)) t.equal(events.length, 2)
  t.same(starts, [2, 5])
})
