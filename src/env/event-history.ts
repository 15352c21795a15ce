import type { LogFields } from './logger.ts'

/** Code of a wait that a program acts on. Its task and its reason are for people, and no code may match them. */
export type WaitCode =
  /** This member refuses writes, because of the alarm NOSPACE or because its key index is full. */
  | 'no-space'
  | 'no-memory'
  /** An operator's limit on stored data is reached. */
  | 'size-limit'
  /** The alarm NOSPACE cannot be ended yet. */
  | 'space-alarm'
  /** The leader does not add or promote this member while others are not connected. */
  | 'absent-members'

/** Records for operators what a member does by itself to bootstrap, join, repair and leave a cluster. */
export interface EventHistory {
  /** Records a finished step. `step` is a constant text. */
  did(step: string, fields?: LogFields): void
  /**
   * Records why `task`, a constant text such as `begin a cluster`, is blocked; pass undefined once it no longer is.
   * Repeated calls are harmless: only changes are recorded.
   */
  waits(task: string, why: string | undefined, code?: WaitCode): void
}

export const noEventHistory: EventHistory = { did: () => undefined, waits: () => undefined }
