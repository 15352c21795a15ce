// Flags and disk states for the tests of the plan.

import { NO_MEMBER, clusterId, index } from '../../base/index.js'
import { StoreFileCorrupt } from '../../env/index.js'
import { BboltCorrupt, NO_VOLUME, WalCorrupt } from '../../storage/index.js'
import type { Intent } from './plan.js'
import type { RebuildRecord } from './rebuild-record.js'
import type { DirectorySurvey } from './survey.js'

const NOW_MS = 1e12

export const PLAIN_FLAGS: Intent = {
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
  volume: NO_VOLUME,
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

export const recordOf = (stage: RebuildRecord['stage'], reason: RebuildRecord['reason'], ageMs = 0): RebuildRecord => ({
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
