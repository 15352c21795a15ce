// Applies the entries of the raft log that a salvaged store has not got yet, with the state machine of a member.

import { NO_TOKENS, StateMachine, collectBatch, confStateJson, confStateOf } from '../../../core/apply/index.ts'
import { EMPTY_BYTES, type Index, keyOf } from '../../../base/index.ts'
import { type Clock, type RecoveredLog, silentLogger } from '../../../env/index.ts'
import { type LoadedState, loadState } from '../../../member/index.ts'
import {
  FINISHED_COMPACT_KEY,
  SCHEDULED_COMPACT_KEY,
  type Store,
  runStepsToEnd,
  nextKey,
  rangeEnd,
} from '../../../core/mvcc/index.ts'
import { etcdserverpb, type raftpb } from '../../../proto/index.ts'
import { offlineLoadOptions } from '../verify.ts'
import { loggedOperationsOf } from './requests.ts'
import type { SalvagedRows } from './salvaged-rows.ts'

export interface SalvageReplayResult {
  /** Store for lookups in the newest state. */
  readonly store: Pick<Store, 'lookup' | 'revision' | 'compactRevision'>
  readonly appliedIndex: Index
  /** Entries with requests that were not applied. */
  readonly unapplied: readonly raftpb.Entry[]
  /** Warnings for the operator about changes that may be missing. */
  readonly doubts: readonly string[]
}

/**
 * Applies the log to `rows`. `log` must have every entry after the applied index of `rows`. Compactions are only
 * scheduled, since the chunks that they rewrite would fill the memory; the restored member finishes them.
 */
export async function replay(
  rows: SalvagedRows,
  log: RecoveredLog<raftpb.Entry> | undefined,
  clock: Clock,
): Promise<SalvageReplayResult> {
  const state = await loadIdle(rows, clock)
  const { store, membership } = state
  const resumeCompactions = store.pinHistory(-Infinity)
  const doubts = new Set<string>()
  const hashNow = (): Uint8Array => {
    doubts.add('a password that was set through etcd 3.4 in the last entries of the log must be set again')
    return EMPTY_BYTES
  }
  const machine = new StateMachine(
    { ...state, tokens: NO_TOKENS, hashNow, logger: silentLogger, quotaBytes: Infinity, now: () => 0 },
    state.applied,
    {
      onResult: () => undefined,
      onTermStart: () => undefined,
      onConfigChange: () => confStateJson(confStateOf(membership)),
    },
  )
  const comparesLost = ({ target, key, rangeEnd: end }: etcdserverpb.Compare): boolean =>
    target === etcdserverpb.CompareTarget.VALUE &&
    runStepsToEnd(
      store.view().everyValueSteps(keyOf(key), rangeEnd(end) ?? nextKey(keyOf(key)), (kv) => !rows.isLost(kv)),
    ) === false
  const obstacleTo = (entry: raftpb.Entry): string | undefined => {
    // With a single voter, every written entry is committed, even if the stored commit index is still behind.
    const isCommitted = entry.index <= log!.hardState.commit || confStateOf(membership).voters.length === 1
    if (!isCommitted) return 'is not known to be committed'
    return loggedOperationsOf(entry)?.compares.some(comparesLost) === true ? 'compares a lost value' : undefined
  }
  let unapplied: raftpb.Entry[] = []
  try {
    for (const entry of log?.entries ?? []) {
      if (entry.index <= machine.appliedIndex) continue
      const obstacle = obstacleTo(entry)
      if (obstacle === undefined) {
        machine.applyAll([entry])
        continue
      }
      unapplied = log!.entries.filter((later) => later.index >= entry.index && loggedOperationsOf(later) !== undefined)
      if (unapplied.length > 0)
        doubts.add(`entry ${entry.index} of the log ${obstacle}: it and all later ones are left out`)
      break
    }
    await rows.write(collectBatch(machine, store, state.rows).rows)
  } finally {
    const closing = store.close()
    resumeCompactions()
    await closing
  }
  return { store, appliedIndex: machine.appliedIndex, unapplied, doubts: [...doubts] }
}

/** Loads the state without resuming an interrupted compaction. */
async function loadIdle(rows: SalvagedRows, clock: Clock): Promise<LoadedState> {
  const key = Buffer.from(FINISHED_COMPACT_KEY)
  const finished = rows.get('meta', key)
  await rows.write([{ bucket: 'meta', key, value: rows.get('meta', Buffer.from(SCHEDULED_COMPACT_KEY)) ?? finished }])
  const options = offlineLoadOptions(clock, Infinity, (error) => {
    throw error
  })
  const state = await loadState(rows, options)
  await rows.write([{ bucket: 'meta', key, value: finished }])
  return state
}
