import t from 'tap'
import type { OpenPointInTime, TimelineRange } from '../../../backup/archive/index.js'
import { restoreSummaryText } from './restore-summary.js'

const START_MS = Date.UTC(2026, 0, 31)
const MINUTE_MS = 60_000

const rangeOf = (
  timeline: string,
  revisions: readonly [number, number],
  minutes: readonly [number, number],
): TimelineRange => ({
  timeline,
  firstRevision: revisions[0],
  lastRevision: revisions[1],
  firstMs: START_MS + minutes[0] * MINUTE_MS,
  lastMs: START_MS + minutes[1] * MINUTE_MS,
  fulls: 1,
  sizeBytes: 1,
})

/** Point in time at revision 20, seen at minute 10, in the span `a`. */
const pointOf = (state: Partial<OpenPointInTime['state']> = {}): OpenPointInTime =>
  ({
    revision: 20,
    seenMs: START_MS + 10 * MINUTE_MS,
    base: { name: 'full.db', revision: 15 },
    timeline: { id: 'a' },
    state: { keys: 3, leases: 2, guessedLeases: 0, bumpRevision: 0, isCompacted: false, ...state },
  }) as OpenPointInTime

t.test('describes what was restored and what is missing', async (t) => {
  const timelines = [rangeOf('a', [1, 20], [0, 10])]
  t.equal(
    restoreSummaryText(pointOf(), { kind: 'newest' }, timelines, 'x.db'),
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
    restoreSummaryText(raised, { kind: 'newest' }, timelines, 'x.db'),
    /\n1 leases ended .*\nRevision increased by 1000000000 .* compacted\nAuthentication is on\n$/,
  )
  const at = (minute: number) => ({ kind: 'time', timeMs: START_MS + minute * MINUTE_MS }) as const
  t.notMatch(restoreSummaryText(pointOf(), at(10.1), timelines, 'x.db'), /Nothing is known/)
  t.match(
    restoreSummaryText(pointOf(), at(11), timelines, 'x.db'),
    /Nothing is known of the time from 2026-01-31T00:10:00.000Z on/,
  )
})

t.test('names other histories with the same point in time', async (t) => {
  const timelines = [
    rangeOf('a', [1, 20], [0, 10]),
    rangeOf('b', [18, 25], [20, 30]),
    rangeOf('c', [21, 25], [9, 30]),
    rangeOf('d', [21, 25], [20, 30]),
  ]
  const othersOf = (target: Parameters<typeof restoreSummaryText>[1]): string[] =>
    [...restoreSummaryText(pointOf(), target, timelines, 'x.db').matchAll(/--span (\w)/g)].map(([, id]) => id!)
  t.same(othersOf({ kind: 'revision', revision: 20 }), ['b', 'c'])
  t.same(othersOf({ kind: 'time', timeMs: START_MS + 10 * MINUTE_MS }), ['c'])
})
