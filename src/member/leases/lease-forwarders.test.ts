import t from 'tap'
import { index, leaseId, term } from '../../base/index.ts'
import { sleep } from '../../env/index.ts'
import { errors, messageOf, quoratepeer } from '../../proto/index.ts'
import { okLeaderResult } from '../cluster/leader-calls.ts'
import { createLeaseForwarders } from './lease-forwarders.ts'
import { HandClock } from '#support/env.ts'

const [KNOWN, UNKNOWN, EXPIRED] = [
  [7, 10],
  [-1, 0],
  [0, 0],
] as const
const ALONE = 'asked alone'

/** `here` and `current` are the granted TTLs at the follower before and after a barrier. The leader is behind at 5. */
const CASES = [
  { name: 'both have it', leader: KNOWN, here: 10, current: 10, renewals: 10, times: 7 },
  { name: 'granted since', leader: UNKNOWN, here: 20, current: 20, renewals: 20, times: 20 },
  { name: 'granted at another member just now', leader: UNKNOWN, here: 0, current: 20, renewals: 20, times: 20 },
  { name: 'revoked since', leader: KNOWN, here: 0, current: 0, renewals: 0, times: -1 },
  { name: 'never granted', leader: UNKNOWN, here: 0, current: 0, renewals: 0, times: -1 },
  { name: 'granted anew with another TTL', leader: KNOWN, here: 3, current: 3, renewals: ALONE, times: ALONE },
  { name: 'expired and not revoked', leader: EXPIRED, here: 10, current: 10, renewals: ALONE, times: ALONE },
  { name: 'the barrier fails for a living one', leader: KNOWN, here: 10, renewals: 10, times: ALONE },
  { name: 'the barrier fails for a missing one', leader: UNKNOWN, here: 0, renewals: ALONE, times: ALONE },
  { name: 'the follower lacks its revocation', applied: 4, leader: UNKNOWN, here: 10, renewals: ALONE, times: ALONE },
  { name: 'gone, and the leader is slow', applied: 4, leader: EXPIRED, here: 0, current: 0, renewals: 0, times: ALONE },
  {
    name: 'new, and the leader is slow',
    applied: 4,
    leader: UNKNOWN,
    here: 0,
    current: 9,
    renewals: ALONE,
    times: ALONE,
  },
  { name: 'the follower lacks its grant', applied: 4, leader: KNOWN, here: 0, renewals: 10, times: ALONE },
]

for (const { name, applied = 5, leader, here, current, ...wanted } of CASES) {
  t.test(`completes the result of a leader that is behind: ${name}`, async (t) => {
    for (const kind of ['renewals', 'times'] as const) {
      const clock = new HandClock()
      const batch = messageOf(quoratepeer.LeaseBatchResponse, {
        ttls: [leader[0]],
        grantedTtls: [leader[1]],
        behindAt: 5,
      })
      let grantedTtl = here
      const follower = {
        leaderCalls: {
          ask: async ({ request }: { request: unknown }) => {
            if (request instanceof quoratepeer.LeaseBatchRequest) return okLeaderResult(batch) as never
            await sleep(clock, 1000)
            return okLeaderResult(ALONE) as never
          },
        },
        lessor: { grantedTtlOf: () => grantedTtl },
        driver: { node: { applied: index(applied) } },
        barrier: { passed: async () => (current === undefined ? errors.timeout : void (grantedTtl = current)) },
      }
      const options = { clock, timeoutMs: 7000, term: () => term(1), delayed: { inc: () => undefined } }
      const found: unknown[] = []
      createLeaseForwarders(follower, undefined as never, options)[kind].forward(leaseId(1n), {
        onResult: (result: number | { ttl: number }) => found.push(typeof result === 'object' ? result.ttl : result),
        onFailed: (status) => found.push(status),
      })
      await clock.advance(2000)
      t.same(found, [wanted[kind]], kind)
    }
  })
}
