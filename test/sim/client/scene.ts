// Parts of a run that all simulated programs share.

import type { SeededRandom } from '#support/base.ts'
import { EtcdError } from '#src/client/index.ts'
import type { Timeline } from './clock.ts'
import type { Truth } from './truth.ts'

export interface Scene {
  readonly timeline: Timeline
  readonly truth: Truth
  readonly random: SeededRandom
  /** Kinds of programs in this run. */
  readonly programs: readonly ('locks' | 'views' | 'commits' | 'leads')[]
  /** Aborts when the faults end. Programs then start nothing new. */
  readonly over: AbortSignal
}

/** Error that a simulated program throws on purpose. */
export class Planned extends Error {}

/** A token can be refused twice in a row, when it expires or a role is added right after the login. */
const TOKEN_REFUSED = /invalid auth token|revision of auth store is old|user name is empty/

/** Reports a violation unless the faults explain the error of a call, or `expected` matches its message. */
export const checkError = ({ truth }: Scene, call: string, error: unknown, expected?: RegExp): void => {
  if (error instanceof Planned) return
  if (error instanceof EtcdError) {
    if (error.code === 'UNAVAILABLE' || error.code === 'DEADLINE_EXCEEDED') return
    if (TOKEN_REFUSED.test(error.message) || expected?.test(error.message) === true) return
  }
  truth.violate(`${call} fails with an unexpected error: ${String(error)}`)
}

/** Runs `step` again and again until the faults end, with pauses of up to `pauseMsMax`. */
export const repeat = async (scene: Scene, pauseMsMax: number, step: () => Promise<unknown>): Promise<void> => {
  for (;;) {
    await scene.timeline.sleep(1 + scene.random.below(pauseMsMax))
    if (scene.over.aborted) return
    await step()
  }
}
