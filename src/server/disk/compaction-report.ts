// Reports the setting of automatic compaction at /quorate/journal, and warns when its lack fills the quota.

import { type MemberProblem, bytesText, memberProblem } from '../../api/status/index.ts'
import { formatMs, keyOf } from '../../base/index.ts'
import type { Store } from '../../core/mvcc/index.ts'
import type { ServerConfig } from '../config/index.ts'
import { COMPACTOR_KEY } from '../memory/index-limit.ts'

/** History below this share of the quota is not the reason why a store is full. */
const HISTORY_RATIO_MIN = 0.1

/** Formats the setting so that equal settings give equal texts, however they were written. */
export function compactionText({ compaction }: Pick<ServerConfig, 'compaction'>): string {
  if (compaction.mode === 'off') return 'off'
  return compaction.mode === 'periodic' ? formatMs(compaction.periodMs) : `${compaction.revisions} revisions`
}

/** Warns once the history is as large as the room that is left, since the remedy needs a restart and a retention. */
export function compactionProblems(
  { compaction, quotaBytes = Infinity }: Pick<ServerConfig, 'compaction' | 'quotaBytes'>,
  store: Pick<Store, 'historyBytes' | 'inUseBytes' | 'stateOf'>,
): MemberProblem[] {
  const { historyBytes, inUseBytes } = store
  if (compaction.mode !== 'off' || historyBytes < Math.max(quotaBytes - inUseBytes, quotaBytes * HISTORY_RATIO_MIN))
    return []
  // Kubernetes compacts by itself.
  if (store.stateOf(keyOf(Buffer.from(COMPACTOR_KEY))) !== undefined) return []
  const text =
    `old revisions take ${bytesText(historyBytes)} of the quota of ${bytesText(quotaBytes)}, and automatic ` +
    'compaction is off; compact, and set --auto-compaction-retention=1h on every member'
  return [memberProblem('compaction-off', text)]
}
