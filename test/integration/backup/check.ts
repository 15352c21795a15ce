// Compares a state restored from an archive with the model.

import type { Test } from 'tap'
import { type Archive, openPointInTime, type RecoveryTarget } from '#src/backup/archive/index.ts'
import type { Model } from './model.ts'
import { readState, stateText } from './state.ts'

const GUESSED_TTL = 60

export interface Check {
  readonly model: Model
  readonly archive: Archive
  readonly target: RecoveryTarget
  readonly historyBytesMax: number
  readonly seed: number
  readonly onCorruption?: (error: Error) => void
}

/** Resolves with the restored revision. */
export const checkMoment = async (
  t: Test,
  {
    model,
    archive,
    target,
    historyBytesMax,
    seed,
    onCorruption = (error: Error): void => void t.fail(error.message),
  }: Check,
): Promise<number> => {
  const moment = await openPointInTime({ archive, target, historyBytesMax, bumpRevision: 0, onCorruption })
  try {
    const { revision, state } = moment
    const restored = await readState(state)
    const expected = model.at(revision)
    // The TTL of a lease that existed only while no archiver ran is unknown.
    let guesses = state.guessedLeases
    for (const [id, ttl] of restored.leases) {
      if (ttl === GUESSED_TTL && guesses-- > 0) restored.leases.set(id, model.ttls.get(id) ?? 0)
    }
    if (stateText(restored) !== expected)
      t.equal(stateText(restored), expected, `${JSON.stringify(target)}, seed ${seed}`)
    return revision
  } finally {
    await moment.close()
  }
}
