// Flags and disk states for the tests of the plan.

import { NO_MEMBER, clusterId, index } from '#src/base/index.ts'
import { StoreFileCorrupt } from '#src/env/index.ts'
import { BboltCorrupt, NO_ROW_TOTALS, WalCorrupt } from '#src/storage/index.ts'
import type { StartSettings } from '#src/server/bootstrap/plan.ts'
import type { ReplacementRecord } from '#src/server/bootstrap/replacement-record.ts'
import type { DirectorySurvey } from '#src/server/bootstrap/survey.ts'

const NOW_MS = 1e12

export const PLAIN_FLAGS: StartSettings = {
  memberDir: '/d/member',
  snapDir: '/d/member/snap',
  walDir: '/wal',
  initialClusterState: 'new',
  forceNewCluster: false,
  selfHealing: true,
  hasKeys: false,
  restores: false,
  canBeReplaced: true,
  nowMs: NOW_MS,
}

const found = {
  kind: 'found',
  directory: 'store',
  index: index(9),
  needsUpgrade: false,
  isSealed: false,
  rowTotals: NO_ROW_TOTALS,
} as const

export const STORES = {
  empty: { kind: 'empty' },
  corrupt: { kind: 'corrupt', error: new StoreFileCorrupt('/d/member/store/CURRENT', 'missing') },
  plain: found,
  old: { ...found, needsUpgrade: true },
  sealed: { ...found, isSealed: true },
} as const satisfies Record<string, DirectorySurvey['store']>

const error = new BboltCorrupt('/d/member/snap/db', 'page 0', 'invalid')

export const DATABASES = {
  missing: { kind: 'missing' },
  unused: { kind: 'unused' },
  corrupt: { kind: 'corrupt', error, isSpare: false },
  spare: { kind: 'corrupt', error, isSpare: true },
  older: { kind: 'older', index: index(5), isInLog: true },
  stale: { kind: 'older', index: index(5), isInLog: false },
  newer: { kind: 'newer', index: index(12), isInLog: true },
  received: { kind: 'newer', index: index(5), isInLog: false },
  unrelated: { kind: 'unrelated', index: index(12) },
  unknown: { kind: 'unknown', error: new WalCorrupt('/wal/0.wal', 'crc mismatch') },
} as const satisfies Record<string, DirectorySurvey['database']>

const read = {
  kind: 'read',
  clusterId: clusterId(1n),
  memberId: NO_MEMBER,
  first: index(0),
  end: { index: 20, term: 2, commit: 20 },
  lastWriter: 'leader',
  stage: 'member',
  tail: undefined,
} as const

export const LOGS = {
  whole: read,
  torn: { ...read, tail: { path: '/wal/0.wal', offset: 512, reason: 'zeros' } },
  short: { ...read, end: { index: 7, term: 2, commit: 7 } },
  late: { ...read, first: index(15) },
  restored: { ...read, first: index(12), lastWriter: 'bootstrap', end: { index: 12, term: 1, commit: 12 } },
  joining: { ...read, stage: 'joining', lastWriter: 'nobody', end: { index: 0, term: 0, commit: 0 } },
  blank: { ...read, stage: 'blank', lastWriter: 'nobody', end: { index: 0, term: 0, commit: 0 } },
  corrupt: { kind: 'corrupt', error: DATABASES.unknown.error },
} as const satisfies Record<string, DirectorySurvey['wal']>

export const recordOf = (
  stage: ReplacementRecord['stage'],
  reason: ReplacementRecord['reason'],
  ageMs = 0,
): ReplacementRecord => ({
  stage,
  reason,
  beganMs: NOW_MS - ageMs,
  clusterId: clusterId(1n),
  oldId: NO_MEMBER,
  newId: NO_MEMBER,
  peerUrls: [],
  isVoter: true,
  others: [],
})
