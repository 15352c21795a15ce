// Makes internal limits small, as the scenario says, so that a short run takes the paths of a large store under load.

import type { MemberOptions } from '#src/member/index.ts'
import { DiskDataDir } from '#src/server/bootstrap/disk-data-dir.ts'
import type { MemoryBudget } from '#src/server/index.ts'
import { patch } from './patch.ts'
import type { Scenario } from './scenario.ts'

const KIB = 1024

const SMALL_PASSES = {
  passWatchers: 2,
  passRevisions: 10,
  batchRevisions: 3,
  batchBytes: 4 * KIB,
  batchBytesMin: 256,
  revisionEvents: 3,
  revisionBytes: 2 * KIB,
}

const SMALL_BUFFERS = [
  ['large_reads', 128 * KIB],
  ['watch_backlogs', 64 * KIB],
  ['raft_log', 64 * KIB],
] as const

/** Returns the limit of the cache of rows. */
export const cacheBytesOf = ({ features }: Scenario, { shares }: MemoryBudget): number =>
  features.has('cold rows') ? KIB : shares.row_cache

/** Changes a budget that no server uses yet, and returns it. */
export function shrinkBudget(scenario: Scenario, budget: MemoryBudget): MemoryBudget {
  const { features } = scenario
  Object.assign(budget.shares, { row_cache: cacheBytesOf(scenario, budget) })
  for (const [holder, bytes] of features.has('small buffers') ? SMALL_BUFFERS : []) {
    Object.assign(budget.shares, { [holder]: bytes })
    // An account grants its floor whatever the share is.
    Object.assign(budget.accounts[holder].options, { floorBytes: bytes })
  }
  // The member then reopens to install a snapshot.
  if (features.has('one index')) Object.assign(budget.twoIndexesMax, { heapBytes: 0 })
  return budget
}

export function shrinkOptions({ features }: Scenario, options: MemberOptions): MemberOptions {
  const { commit, memory, watch } = options
  return {
    ...options,
    ...(features.has('small batches') && { commit: { ...commit, operationsMax: 5, bytesMax: 2 * KIB } }),
    ...(features.has('short tail') && { memory: { ...memory!, logBytes: KIB } }),
    ...(features.has('small watch passes') && { watch: { ...watch, fragmentBytes: 200, limits: SMALL_PASSES } }),
  }
}

/** Lasts until the returned function is called. */
export const shrinkSegments = ({ features }: Scenario): (() => void) =>
  patch(DiskDataDir, 'open', (open) =>
    features.has('small segments')
      ? (config, env, options) => open(config, env, { ...options, segmentBytes: 8 * KIB })
      : open,
  )
