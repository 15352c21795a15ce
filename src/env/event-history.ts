import type { LogFields } from './logger.js'

/** Records for operators what a member does by itself to bootstrap, join, repair and leave a cluster. */
export interface EventHistory {
  /** Records a finished step. `step` is a constant text. */
  did(step: string, fields?: LogFields): void
  /**
   * Records why `task`, a constant text such as `begin a cluster`, is blocked; pass undefined once it no longer is.
   * Repeated calls are harmless: only changes are recorded.
   */
  waits(task: string, why: string | undefined): void
}

export const noEventHistory: EventHistory = { did: () => undefined, waits: () => undefined }
