import t from 'tap'
import { matches } from '#support/match.ts'
import { memberId } from '../../../base/index.ts'
import { type DataLossEvidence, dataLossRisk } from './loss.ts'

const [A, B, C] = [memberId(1n), memberId(2n), memberId(3n)]
const end = (index: number, term: number, commit: number) => ({ index, term, commit })
const REMOVED: DataLossEvidence = { end: end(20, 3, 18), known: [A, B], present: [A], reports: [] }

const ROWS: readonly [string, Partial<DataLossEvidence>, RegExp | undefined][] = [
  ['a quorum committed the removal', { reports: ['all'] }, undefined],
  ['nothing was ever committed here', { end: end(3, 1, 0), reports: ['unknown'] }, undefined],
  ['two known members are left', { present: [A, B] }, undefined],
  ['one known member is left, and a new one', { present: [A, C] }, /no member knows/],
  ['etcd was forced', { reports: ['all', 'unknown'] }, /was forced/],
  ['the forced log is as long', { reports: [end(20, 3, 5)] }, undefined],
  ['the forced log lacks an entry above the commit index', { reports: [end(19, 3, 19)] }, /ended at index 19/],
  ['the forced log is longer, but of an earlier term', { reports: [end(30, 2, 18)] }, /ends at index 20 of term 3/],
  ['the forced log is of a later term, and has the commit', { reports: [end(19, 4, 18)] }, undefined],
  ['the forced log is of a later term, and lacks the commit', { reports: [end(30, 4, 17)] }, /was forced/],
  ['both sides were forced', { reports: [end(30, 3, 30)], removals: new Map([['1', end(9, 2, 9)]]) }, /forced apart/],
  ['a member that was forced out is gone', { reports: ['all'], removals: new Map([['2', 'unknown']]) }, undefined],
  ['the own log is corrupt', { end: undefined, reports: [end(30, 4, 30)] }, /is corrupt/],
]

for (const [name, evidence, reason] of ROWS) {
  const why = dataLossRisk({ ...REMOVED, ...evidence })
  if (reason === undefined) t.equal(why, undefined, name)
  else matches(t, why, reason, name)
}
