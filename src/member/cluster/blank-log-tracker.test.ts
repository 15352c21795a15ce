import t from 'tap'
import { EMPTY_BYTES, NO_MEMBER, clusterId, index, term } from '../../base/index.ts'
import type { LogEntry, RecoveredLog } from '../../env/index.ts'
import { BlankLogTracker } from './blank-log-tracker.ts'

const entriesOf = (terms: readonly number[]): LogEntry[] =>
  terms.map((of, i) => ({ type: 0, term: term(of), index: index(i + 1), data: EMPTY_BYTES }))

const logOf = (terms: readonly number[], ownTerm: number, commit = terms.length): RecoveredLog => ({
  memberId: NO_MEMBER,
  clusterId: clusterId(1n),
  hardState: { term: term(ownTerm), vote: NO_MEMBER, commit: index(commit) },
  snapshot: undefined,
  entries: entriesOf(terms),
})

t.test('a log is blank until another member has changed it', async (t) => {
  const isBlank = (log: RecoveredLog, revision = 1): boolean => new BlankLogTracker(log, revision).isBlank
  t.ok(isBlank(logOf([1, 1, 1], 7)), 'an initial member that has campaigned')
  t.ok(isBlank(logOf([], 0)), 'a joining member')
  t.notOk(isBlank(logOf([1, 1, 1, 2], 2, 3)), 'an entry of a leader')
  t.notOk(isBlank(logOf([1], 1)), 'a single member')
  t.notOk(isBlank(logOf([1, 1, 1], 1), 2), 'a restored member')
  t.notOk(isBlank(logOf([], 2)), 'a joining member that waits for a snapshot')
  t.notOk(isBlank(logOf([1, 1], 2, 0)), 'a joining member whose first entries were torn')
})

t.test('only a durable write ends a blank log', async (t) => {
  for (const [log, entries] of [
    [logOf([1, 1, 1], 1), entriesOf([2])],
    [logOf([], 0), []],
  ] as const) {
    const contact = new BlankLogTracker(log, 1)
    contact.onAppend(term(2 * log.hardState.term), [], Promise.resolve())
    contact.onAppend(term(2), entries, Promise.reject(new Error('EIO')))
    let finish!: () => void
    contact.onAppend(term(2), entries, new Promise((resolve) => (finish = resolve)))
    await Promise.resolve()
    t.ok(contact.isBlank)
    finish()
    await contact.made
    t.notOk(contact.isBlank)
  }
})
