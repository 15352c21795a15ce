// The point in time that `--to-revision` or `--to-time` names.

import type { RecoveryTarget } from '../../../backup/archive/index.ts'
import { parsePointInTime } from '../../../base/index.ts'
import type { FlagValues } from '../common/flags.ts'
import { badArguments } from '../common/run.ts'

/** @throws CommandFailed */
export const parseRecoveryTarget = (flags: FlagValues): RecoveryTarget => {
  const revision = flags.count('to-revision')
  const time = flags.text('to-time')
  if (revision > 0 && time !== '') {
    throw badArguments('only one of --to-revision and --to-time')
  }
  if (revision > 0) return { kind: 'revision', revision }
  if (time === '') {
    // An unset shell variable gives these values. The newest state has the very mistake that the user wants to undo.
    const unset = ['to-time', 'to-revision'].find(
      (name) => flags.isGiven(name) || process.env[`ETCDCTL_${name.toUpperCase().replace('-', '_')}`] === '',
    )
    if (unset === undefined) return { kind: 'newest' }
    throw badArguments(`--${unset} names no point in time; give it one, or leave it out to mean the newest state`)
  }
  const timeMs = parsePointInTime(time)
  if (!timeMs.ok) throw badArguments(`--to-time: ${JSON.stringify(time)} ${timeMs.error}`)
  return { kind: 'time', timeMs: timeMs.value }
}
