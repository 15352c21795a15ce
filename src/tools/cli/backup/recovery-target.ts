// The point in time that `--to-revision` or `--to-time` names.

import type { RecoveryTarget } from '../../../backup/archive/index.js'
import { parsePointInTime } from '../../../base/index.js'
import type { FlagValues } from '../common/flags.js'
import { badArguments } from '../common/run.js'

/** @throws CommandFailed */
export const parseRecoveryTarget = (flags: FlagValues): RecoveryTarget => {
  const revision = flags.count('to-revision')
  const time = flags.text('to-time')
  if (revision > 0 && time !== '') {
    throw badArguments('only one of --to-revision and --to-time')
  }
  if (time === '') return revision > 0 ? { kind: 'revision', revision } : { kind: 'newest' }
  const timeMs = parsePointInTime(time)
  if (!timeMs.ok) throw badArguments(`--to-time: ${JSON.stringify(time)} ${timeMs.error}`)
  return { kind: 'time', timeMs: timeMs.value }
}
