import t from 'tap'
import { type MemberId, NO_MEMBER, NO_TERM } from '../../base/index.ts'
import { type LabelledMetrics, MEMBER, noMetrics } from '../../env/index.ts'
import { errors, etcdserverpb } from '../../proto/index.ts'
import { Proposer } from './proposer.ts'
import { RequestDurations, requestTypeLabel } from './request-durations.ts'
import { RequestIds } from './request-ids.ts'
import { Told } from '#support/member.ts'
import { HandClock } from '#support/env.ts'

const { InternalRaftRequest, PutRequest } = etcdserverpb

const requestOf = (fields: Partial<etcdserverpb.InternalRaftRequest>): etcdserverpb.InternalRaftRequest =>
  Object.assign(new InternalRaftRequest(), fields)

t.test('names a request by its kind', async (t) => {
  const header = new etcdserverpb.RequestHeader()
  t.equal(requestTypeLabel(requestOf({ header, put: new PutRequest() })), 'Put')
  t.equal(requestTypeLabel(requestOf({ header, leaseGrant: new etcdserverpb.LeaseGrantRequest() })), 'LeaseGrant')
  t.equal(requestTypeLabel(requestOf({ header })), 'Unknown')
})

t.test('only requests that consensus never accepted count as failed', async (t) => {
  const seen: string[] = []
  const metrics: LabelledMetrics = {
    ...noMetrics,
    histograms: (name, _help, _buckets, labels) => {
      t.same([name, labels], ['etcd_server_request_duration_seconds', ['type', 'success']])
      return (type, success) => ({ observe: (seconds) => void seen.push(`${type} ${success} ${seconds}`) })
    },
  }
  const clock = new HandClock()
  const world = { isOpen: true }
  const ids = new RequestIds(1n as never, 0)
  const proposer = new Proposer({
    observers: [],
    clock,
    ids,
    timeoutMs: 1000,
    requestBytesMax: 100,
    durations: new RequestDurations(metrics),
    authStore: { enabled: false, revision: 1 },
    leadership: {
      get leader() {
        return world.isOpen ? (1n as MemberId) : NO_MEMBER
      },
    },
    driver: { propose: () => NO_TERM },
    committer: { overloaded: () => false },
    causes: { of: () => errors.timeout },
  })
  const put = (bytes = 1): bigint => {
    const request = requestOf({ put: Object.assign(new PutRequest(), { value: new Uint8Array(bytes) }) })
    proposer.submit(request, MEMBER, new Told())
    return request.header!.id
  }
  const refused = put()
  await clock.advance(20)
  proposer.resolve(refused, { response: undefined, status: errors.leaseNotFound, swept: undefined })
  put(1000)
  put()
  await clock.advance(1000)
  proposer.tick(clock.monotonicMs())
  t.same(seen.splice(0), ['Put true 0.02', 'Put true 0', 'Put true 1'], 'refused, too large, and lost on its way')
  world.isOpen = false
  put()
  await clock.advance(1000)
  proposer.tick(clock.monotonicMs())
  t.same(seen, ['Put false 1'])
})
