import t from 'tap'
import { AlarmSet } from '../core/apply/index.ts'
import type { MemberId } from '../base/index.ts'
import { HandClock } from '#support/env.ts'
import { errors, etcdserverpb } from '../proto/index.ts'
import { startAutoDisarm } from './auto-disarm.ts'
import { LogLines } from '#support/member.ts'

const { AlarmResponse, AlarmType } = etcdserverpb
const [SELF, OTHER, GONE] = [1n as MemberId, 2n as MemberId, 3n as MemberId]
const QUOTA = 1000

/** A full member that has raised its alarm. */
const setup = (alarms: readonly (readonly [MemberId, number])[] = [[SELF, AlarmType.NOSPACE]]) => {
  const clock = new HandClock()
  const set = new AlarmSet({ put: () => undefined, delete: () => undefined })
  for (const [id, type] of alarms) set.activate(id, type)
  const store = { inUseBytes: 990, allocatedBytes: 995 }
  const steps: string[] = []
  const state = { isReachable: true }
  const work = startAutoDisarm({
    clock,
    store,
    alarms: set,
    self: SELF,
    quotaBytes: QUOTA,
    logger: new LogLines(),
    eventHistory: {
      did: (step, fields) => steps.push(`${step} of ${String(fields?.['alarm-member-id'])}`),
      waits: (_task, why) => why !== undefined && steps.at(-1) !== why && steps.push(why),
    },
    membership: { get: (id) => (id === GONE ? undefined : ({} as never)) },
    noSpace: { raiseOwn: async () => void (set.activate(SELF, AlarmType.NOSPACE), steps.push('raised')) },
    proposer: {
      submitAsync: async ({ alarm }) => {
        if (!state.isReachable) return { response: undefined, status: errors.timeout, swept: undefined }
        const response = new AlarmResponse()
        const ended = set.deactivate(alarm!.memberId, alarm!.alarm)
        response.alarms = ended === undefined ? [] : [ended]
        return { response, status: undefined, swept: undefined }
      },
    },
    reclaim: async () => {
      steps.push(`gave back ${store.allocatedBytes - store.inUseBytes}`)
      store.allocatedBytes = store.inUseBytes + 5
    },
  })
  const types = (): string[] => set.list().map(({ memberId, alarm }) => `${memberId}/${alarm}`)
  return { clock, store, steps, state, set, types, work }
}

t.test(
  'waits for room and for the end of the compaction, then reclaims space once and disarms the alarm',
  async (t) => {
    const { clock, store, steps, types, work } = setup()
    await clock.advance(10_000)
    t.same(steps.splice(0), ['the live data fills the quota: compact, or delete keys'])
    for (store.inUseBytes = 790; store.inUseBytes > 300; store.inUseBytes -= 100) {
      await clock.advance(1000)
      t.same(types(), ['1/1'], 'rows are still being removed')
    }
    await clock.advance(2000)
    t.same(steps, [`gave back ${995 - store.inUseBytes}`, 'ended the alarm NOSPACE of 1'])
    t.same(types(), [])
    await clock.advance(10_000)
    t.equal(steps.length, 2)
    work.cancel()
    t.equal(clock.timers, 0)
  },
)

t.test('live data between four fifths and the whole quota keeps the alarm', async (t) => {
  const { clock, store, types } = setup()
  store.inUseBytes = 800
  await clock.advance(10_000)
  t.same(types(), ['1/1'])
  store.inUseBytes = 799
  await clock.advance(2000)
  t.same(types(), [])
})

t.test('tries again when the cluster did not accept the request', async (t) => {
  const { clock, store, steps, state, types } = setup()
  store.inUseBytes = 100
  state.isReachable = false
  await clock.advance(5000)
  t.same(types(), ['1/1'])
  t.notMatch(steps.join(), 'ended')
  state.isReachable = true
  await clock.advance(1000)
  t.same(types(), [])
})

t.test('disarms alarms of members that are gone, not those of others, and never CORRUPT', async (t) => {
  const { clock, store, steps, types } = setup([
    [OTHER, AlarmType.NOSPACE],
    [GONE, AlarmType.NOSPACE],
    [SELF, AlarmType.CORRUPT],
    [GONE, AlarmType.CORRUPT],
  ])
  Object.assign(store, { inUseBytes: 100, allocatedBytes: 100 })
  await clock.advance(5000)
  t.same(types(), ['2/1', '1/2', '3/2'])
  t.same(steps, ['ended the alarm NOSPACE of 3', 'member 2 has no room, or does not end its alarm by itself'])
})

t.test(
  'a member as full as the one with the alarm raises its own, so that both have room when the last ends',
  async (t) => {
    const { clock, store, steps, types, set } = setup([[OTHER, AlarmType.NOSPACE]])
    await clock.advance(1000)
    t.same(types(), ['2/1', '1/1'])
    t.equal(steps[0], 'raised')
    set.deactivate(OTHER, AlarmType.NOSPACE)
    await clock.advance(5000)
    t.same(types(), ['1/1'])
    store.inUseBytes = 300
    await clock.advance(2000)
    t.same(types(), [])
  },
)

t.test('does nothing without an alarm, however full the store is', async (t) => {
  const { clock, steps } = setup([])
  await clock.advance(10_000)
  t.same(steps, [])
})
