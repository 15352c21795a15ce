// Automatic compaction by age or by number of revisions (--auto-compaction-mode and --auto-compaction-retention; etcd
// server/etcdserver/api/v3compactor). Runs on the leader only.

import type { Clock, Logger, Timer } from '../env/index.ts'
import type { Store } from '../core/mvcc/index.ts'
import { errors } from '../proto/index.ts'
import type { LeaderTracker } from './consensus/leadership.ts'
import type { Proposer } from './inflight/proposer.ts'
import { compactionRequest } from './requests.ts'

export interface CompactorOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly store: Pick<Store, 'revision'>
  readonly leadership: Pick<LeaderTracker, 'isLeader'>
  readonly proposer: Pick<Proposer, 'submitAsync'>
}

const HOUR_MS = 3_600_000
const SAMPLES_PER_INTERVAL = 10
const REVISION_CHECK_MS = 5 * 60_000

export interface AutoCompactionSettings {
  readonly mode: 'periodic' | 'revision'
  /** History to keep, in milliseconds or revisions. */
  readonly retention: number
}

/** Starts automatic compaction, and returns the timer that stops it; undefined when it is turned off. */
export function startCompactor(
  settings: AutoCompactionSettings | undefined,
  options: CompactorOptions,
): Timer | undefined {
  if (settings === undefined) return undefined
  return (settings.mode === 'periodic' ? periodicCompactor : revisionCompactor)(settings.retention, options)
}

/**
 * Keeps the revisions of the last `periodMs`. Samples the revision ten times per interval and compacts to the sample
 * that is one period old.
 */
function periodicCompactor(periodMs: number, options: CompactorOptions): Timer {
  const { clock, leadership, store } = options
  const intervalMs = Math.min(periodMs, HOUR_MS)
  const sampleMs = intervalMs / SAMPLES_PER_INTERVAL
  const samplesPerPeriod = Math.max(1, Math.round(periodMs / sampleMs))
  // The first sample is taken at the start, so that it is a whole period old when the first compaction is due.
  const samples = [store.revision]
  let lastRevision = 0
  let dueMs = clock.monotonicMs() + periodMs
  return repeat(clock, sampleMs, async () => {
    samples.push(store.revision)
    if (samples.length > samplesPerPeriod + 1) samples.shift()
    const nowMs = clock.monotonicMs()
    const revision = samples[0]
    if (nowMs < dueMs || revision === undefined || !leadership.isLeader) return
    if (revision === lastRevision || revision <= 0) return
    if (await attempt(revision, 'periodic', options)) {
      lastRevision = revision
      dueMs = nowMs + intervalMs
    }
  })
}

/** Keeps the last `retention` revisions; checks every five minutes. */
function revisionCompactor(retention: number, options: CompactorOptions): Timer {
  const { clock, leadership, store } = options
  let lastRevision = 0
  return repeat(clock, REVISION_CHECK_MS, async () => {
    const revision = store.revision - retention
    if (!leadership.isLeader || revision <= 0 || revision === lastRevision) return
    if (await attempt(revision, 'revision', options)) lastRevision = revision
  })
}

/** Proposes a compaction, and reports whether it succeeded. "Already compacted" counts as success. */
async function attempt(revision: number, mode: string, { logger, proposer }: CompactorOptions): Promise<boolean> {
  logger.info(`starting auto ${mode} compaction`, { revision })
  const { status } = await proposer.submitAsync(compactionRequest(revision))
  const done = status === undefined || status === errors.compacted
  if (done) logger.info(`completed auto ${mode} compaction`, { revision })
  else logger.warn(`failed auto ${mode} compaction`, { revision })
  return done
}

/** Calls `check` every `periodMs`; the next period starts when its promise settles. */
export function repeat(clock: Clock, periodMs: number, check: () => Promise<void>): Timer {
  let timer: Timer
  let canceled = false
  const arm = (): void => {
    timer = clock.after(periodMs, () => {
      void check().finally(() => {
        if (!canceled) arm()
      })
    })
  }
  arm()
  return {
    cancel: () => {
      canceled = true
      timer.cancel()
    },
  }
}
