import t from 'tap'
import { HandClock } from '#support/env.ts'
import { type MemberId, NO_MEMBER, type Term } from '../../base/index.ts'
import { MEMBER, noEventHistory, noMetrics } from '../../env/index.ts'
import { errors, etcdserverpb, messageOf } from '../../proto/index.ts'
import { MetricsRegistry } from '../../telemetry/metrics/index.ts'
import { Admission, type AdmissionReason } from '../admission.ts'
import { Proposer } from './proposer.ts'
import { RequestDurations } from './request-durations.ts'
import { RequestIds } from './request-ids.ts'

/** A proposer whose writes wait for `state.reason`, and never get a result. */
function setup() {
  const state = { reason: undefined as AdmissionReason | undefined, proposed: 0 }
  const [clock, metrics] = [new HandClock(), new MetricsRegistry(new Map())]
  const guardOf = (reason: AdmissionReason) => ({
    throttle: { isActive: true, admits: () => state.reason !== reason, tick: () => undefined },
  })
  const guards = { compaction: guardOf('compaction'), disk: guardOf('disk') }
  const store = { hurryCompaction: () => undefined }
  const proposer = new Proposer({
    observers: [],
    clock,
    ids: new RequestIds(1n as MemberId, 0),
    timeoutMs: 7000,
    requestBytesMax: 1000,
    admission: new Admission({ guards, store, metrics, eventHistory: noEventHistory }),
    driver: {
      propose: (batch) => {
        if (state.reason === 'leader_behind' || state.reason === 'raft_refused') return state.reason
        state.proposed += batch.length
        return 1 as Term
      },
    },
    leadership: {
      get leader() {
        return state.reason === 'no_leader' ? NO_MEMBER : (2n as MemberId)
      },
    },
    committer: { overloaded: () => state.reason === 'store_behind' },
    causes: { of: () => errors.timeout },
    durations: new RequestDurations(noMetrics),
    authStore: { enabled: false, revision: 0 },
  })
  const put = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) {
      const request = new etcdserverpb.InternalRaftRequest()
      request.put = messageOf(etcdserverpb.PutRequest, { key: new Uint8Array(1) })
      proposer.submit(request, MEMBER, { onApplied: () => undefined, onFailed: () => undefined })
    }
    await clock.settle()
    proposer.flush()
  }
  const counted = (): string[] =>
    String(metrics.render()).match(/(?<=^quorate_admission_writes_total).* [1-9]\d*$/gm) ?? []
  return { state, put, counted }
}

for (const reason of ['compaction', 'disk', 'no_leader', 'store_behind', 'leader_behind', 'raft_refused'] as const)
  t.test(`a write that waits for ${reason} is counted once`, async (t) => {
    const { state, put, counted } = setup()
    await put(5)
    state.reason = reason
    await put(2)
    await put(1)
    t.equal(state.proposed, 5)
    state.reason = undefined
    await put(0)
    await put(4)
    t.same([state.proposed, counted()], [12, [`{reason="${reason}",verdict="wait"} 3`]])
  })

t.test('a write that waits for in_flight is counted once', async (t) => {
  const { state, put, counted } = setup()
  await put(2048)
  await put(3)
  t.same([state.proposed, counted()], [2048, ['{reason="in_flight",verdict="wait"} 3']])
})
