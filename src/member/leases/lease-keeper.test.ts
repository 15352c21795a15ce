import t from 'tap'
import type { LeaseId } from '../../base/index.ts'
import { noMetrics } from '../../env/index.ts'
import { Lessor } from '../../core/lease/index.ts'
import { RowBuffer } from '../../core/apply/index.ts'
import { errors, type etcdserverpb } from '../../proto/index.ts'
import type { ProposalWaiter } from '../api.ts'
import { LeaseKeeper } from './lease-keeper.ts'
import { HandClock } from '#support/env.ts'
import { matches } from '#support/match.ts'

const setup = (options: { checkpoints?: boolean; grants?: number; ttl?: number } = {}) => {
  const clock = new HandClock()
  const rows = new RowBuffer()
  const lessor = new Lessor({
    minTtlSeconds: 2,
    checkpointIntervalMs: options.checkpoints === true ? 300_000 : undefined,
    persistCheckpoints: () => true,
    expiredRetryMs: 7000,
    metrics: noMetrics,
  })
  lessor.promote(0, 1000)
  for (let id = 1; id <= (options.grants ?? 0); id++) lessor.grant(BigInt(id) as LeaseId, options.ttl ?? 10, 0, rows)
  const asked: bigint[] = []
  const open = new Map<bigint, () => void>()
  const checkpoints: (readonly etcdserverpb.LeaseCheckpoint[])[] = []
  const leading: (() => void)[] = []
  const state = { sure: true, refuse: false, most: 0 }
  const tenure = { canceled: false }
  const waiters: ProposalWaiter[] = []
  const keeper = new LeaseKeeper({
    revocations: new Set(),
    lessor,
    clock,
    leaseClock: { nowMs: () => clock.monotonicMs() },
    leadership: { confirm: ({ onReady }) => void (state.sure ? onReady() : leading.push(onReady)) },
    driver: { tenure: () => tenure },
    proposer: {
      submit: ({ leaseCheckpoint, leaseRevoke }, _caller, waiter) => {
        waiters.push(waiter)
        if (leaseCheckpoint !== undefined) return void checkpoints.push(leaseCheckpoint.checkpoints)
        const { id } = leaseRevoke!
        const done = (): void => waiter.onFailed(errors.timeout)
        asked.push(id)
        if (state.refuse) return done()
        open.set(id, done)
        state.most = Math.max(state.most, open.size)
      },
    },
  })
  keeper.open()
  /** Applies the revocation. */
  const apply = (id: bigint): void => {
    const done = open.get(id)!
    open.delete(id)
    lessor.revoke(id as LeaseId, rows)
    done()
  }
  return { clock, lessor, rows, asked, open, checkpoints, leading, state, keeper, apply, tenure, waiters }
}

t.test('expired leases are revoked within half a second after their deadline, not before', async (t) => {
  const { clock, asked } = setup({ grants: 1 })
  await clock.advance(9999)
  t.same(asked, [])
  await clock.advance(501)
  t.same(asked, [1n])
})

t.test('at most sixteen revocations run in parallel', async (t) => {
  const { clock, asked, open, state, apply } = setup({ grants: 40 })
  await clock.advance(10_500)
  t.equal(open.size, 16)
  apply(asked[3]!)
  t.equal(open.size, 16)
  t.equal(asked.length, 17)
  while (open.size > 0) apply([...open.keys()][0]!)
  t.equal(new Set(asked).size, 40)
  t.equal(asked.length, 40, 'each once')
  t.equal(state.most, 16)
})

t.test('a failed revocation is repeated after the retry time', async (t) => {
  const { clock, asked, open } = setup({ grants: 1 })
  await clock.advance(10_500)
  open.get(1n)!()
  await clock.advance(6000)
  t.same(asked, [1n])
  await clock.advance(1500)
  t.same(asked, [1n, 1n])
})

t.test('a lease is not revoked twice at the same time', async (t) => {
  const { clock, asked } = setup({ grants: 1 })
  await clock.advance(60_000)
  t.same(asked, [1n])
})

t.test('ten thousand immediate refusals do not overflow the stack', async (t) => {
  const { clock, asked, state } = setup({ grants: 10_000 })
  state.refuse = true
  await clock.advance(30_500)
  t.ok(asked.length >= 10_000, `${asked.length} attempts`)
})

t.test('leases that expired under an earlier leadership are not revoked', async (t) => {
  const { clock, asked, open, lessor } = setup({ grants: 40 })
  await clock.advance(10_500)
  lessor.demote()
  for (const done of [...open.values()]) done()
  t.equal(asked.length, 16, 'no more of them')
  await clock.advance(10_000)
  t.equal(asked.length, 16)
  lessor.promote(clock.monotonicMs(), 1000)
  await clock.advance(5000)
  t.equal(asked.length, 16, 'a new turn for every lease')
  await clock.advance(7000)
  t.ok(asked.length > 16)
})

t.test('after a pause no lease is revoked before the leadership is confirmed', async (t) => {
  const { clock, asked, leading, state, lessor } = setup({ grants: 1 })
  state.sure = false
  await clock.advance(11_000)
  t.same(asked, [])
  lessor.demote()
  leading.at(-1)!()
  t.same(asked, [], 'another member leads')
  lessor.promote(clock.monotonicMs(), 0)
  await clock.advance(11_000)
  leading.at(-1)!()
  t.same(asked, [1n])
})

t.test('checkpoints of long leases are logged in entries of a thousand', async (t) => {
  const { clock, checkpoints } = setup({ checkpoints: true, grants: 2500, ttl: 1000 })
  await clock.advance(299_999)
  t.equal(checkpoints.length, 0)
  await clock.advance(501)
  t.same(
    checkpoints.map((due) => due.length),
    [1000, 1000, 500],
  )
  matches(t, checkpoints[0]![0], { remainingTtl: 700 })
})

t.test('does nothing on a secondary or after close', async (t) => {
  const { clock, asked, lessor, keeper } = setup({ grants: 5 })
  lessor.demote()
  await clock.advance(60_000)
  lessor.promote(clock.monotonicMs(), 0)
  keeper.close()
  await clock.advance(60_000)
  keeper.scan()
  t.same(asked, [])
  t.equal(clock.timers, 0)
})

t.test('a lease that waits for its revocation is spared once it lives again', async (t) => {
  const { clock, lessor, rows, asked, apply } = setup({ grants: 18 })
  await clock.advance(10_500)
  t.equal(asked.length, 16)
  lessor.revoke(17n as LeaseId, rows)
  lessor.grant(17n as LeaseId, 10, clock.monotonicMs(), rows)
  apply(1n)
  t.same(asked.slice(16), [18n], 'its id was granted again')

  const next = setup({ grants: 17 })
  await next.clock.advance(10_500)
  next.lessor.demote()
  next.lessor.promote(next.clock.monotonicMs(), 1000)
  next.apply(1n)
  t.equal(next.asked.length, 16, 'a new term has restarted it')
})

t.test('revocations and checkpoints are withdrawn when the term ends', async (t) => {
  const { clock, lessor, rows, tenure, waiters } = setup({ grants: 1, ttl: 300, checkpoints: true })
  lessor.grant(2n as LeaseId, 1000, 0, rows)
  await clock.advance(300_500)
  const canceled = () => waiters.map((waiter) => waiter.canceled)
  t.same(canceled(), [false, false])
  tenure.canceled = true
  t.same(canceled(), [true, true])
})
