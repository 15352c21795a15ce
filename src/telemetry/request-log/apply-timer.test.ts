import t from 'tap'
import type { Status } from '../../env/index.ts'
import { MetricsRegistry } from '../metrics/index.ts'
import { errors, etcdserverpb, raftpb } from '../../proto/index.ts'
import { ApplyTimer } from './apply-timer.ts'
import { bytes, make, recordingLogger } from '#support/server.ts'
import { HandClock } from '#support/env.ts'
import { containing } from '#support/match.ts'

const { InternalRaftRequest, InternalRaftRequestCodec, PutRequest, PutResponse, RequestHeader } = etcdserverpb

const entry = (index: number, key: string): raftpb.Entry => {
  const request = make(InternalRaftRequest, {
    header: make(RequestHeader, { id: BigInt(index) }),
    put: make(PutRequest, { key: bytes(key), value: bytes('secret') }),
  })
  return make(raftpb.Entry, { index: index as never, data: InternalRaftRequestCodec.encode(request) })
}

const world = () => {
  const clock = new HandClock()
  const { logger, lines } = recordingLogger()
  const metrics = new MetricsRegistry()
  let slow = 0
  const watch = new ApplyTimer({ clock, logger, metrics, warningMs: 100, onSlow: () => slow++ })
  const apply = (index: number, tookMs: number, status?: Status): void => {
    clock.tick(tookMs)
    const response = status === undefined ? new PutResponse() : undefined
    watch.onResult(index, { response, status, swept: undefined })
  }
  return { watch, apply, clock, lines, slow: () => slow, text: () => metrics.render() }
}

t.test('names the slow request of a batch and no other', async (t) => {
  const { watch, apply, clock, lines, slow, text } = world()
  watch.onBatch([entry(7, 'a'), entry(8, 'b'), entry(9, 'c')])
  apply(7, 100)
  apply(8, 101)
  apply(9, 1)
  // The time between two batches belongs to no request.
  clock.tick(5000)
  watch.onBatch([entry(10, 'd')])
  apply(10, 1)
  t.same(lines, [
    {
      level: 'warn',
      message: 'apply request took too long',
      fields: {
        took: '101ms',
        'expected-duration': '100ms',
        prefix: '',
        request: 'header:<ID:8> put:<key:"b" value_size:6 >',
        response: 'size:0',
      },
    },
  ])
  t.equal(slow(), 1)
  t.match(text(), containing('etcd_server_apply_duration_seconds_count{op="Put",success="true",version="v3"} 4\n'))
})

t.test('counts and reports refused requests as such', async (t) => {
  const { watch, apply, lines, text } = world()
  watch.onBatch([entry(7, 'a')])
  apply(7, 1, errors.leaseNotFound)
  t.same(lines, [
    {
      level: 'warn',
      message: 'failed to apply request',
      fields: {
        took: '1ms',
        request: 'header:<ID:7> put:<key:"a" value_size:6 >',
        response: '',
        error: 'lease not found',
      },
    },
  ])
  t.match(text(), containing('etcd_server_apply_duration_seconds_count{op="Put",success="false",version="v3"} 1\n'))
  apply(7, 200, errors.keyNotFound)
  t.same(
    lines.slice(1).map(({ message, fields }) => [message, fields?.['error']]),
    [
      ['apply request took too long', 'etcdserver: key not found'],
      ['failed to apply request', 'etcdserver: key not found'],
    ],
  )
})

t.test('a compaction that came too late is not a failure', async (t) => {
  const { watch, apply, lines, text } = world()
  watch.onBatch([entry(7, 'a')])
  apply(7, 1, errors.compacted)
  t.same(lines, [])
  t.match(text(), containing('etcd_server_apply_duration_seconds_count{op="Put",success="true",version="v3"} 1\n'))
})
