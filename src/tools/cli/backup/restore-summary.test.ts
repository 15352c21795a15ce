import t from 'tap'
import type { OpenPointInTime } from '../../../backup/archive/index.ts'
import { restoreSummaryText } from './restore-summary.ts'

const START_MS = Date.UTC(2026, 0, 31)
const MINUTE_MS = 60_000

/** Point in time at revision 20, seen at minute 10, in the span `a`. */
const pointOf = (state: Partial<OpenPointInTime['state']> = {}): OpenPointInTime =>
  ({
    revision: 20,
    seenMs: START_MS + 10 * MINUTE_MS,
    base: { name: 'full.db', revision: 15 },
    timeline: { id: 'a' },
    state: { keys: 3, leases: 2, guessedLeases: 0, bumpRevision: 0, isCompacted: false, ...state },
  }) as OpenPointInTime

t.test('describes what was restored', async (t) => {
  t.equal(
    restoreSummaryText(pointOf(), 'x.db'),
    [
      'Restored revision 20, archived at 2026-01-31T00:10:00.000Z, to x.db',
      '3 keys, 2 leases, from full.db and 5 revisions after it, span a',
      'History is included',
      'Authentication is off: clients need no login\n',
    ].join('\n'),
  )
  const raised = pointOf({
    bumpRevision: 1e9,
    isCompacted: true,
    guessedLeases: 1,
    isAuthEnabled: true,
  })
  t.match(
    restoreSummaryText(raised, 'x.db'),
    /\n1 leases ended .*\nRevision increased by 1000000000 .* compacted\nAuthentication is on\n$/,
  )
})
