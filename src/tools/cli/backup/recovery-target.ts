// The point in time that `--to-revision` or `--to-time` names.

import { type RecoveryTarget, isoTime } from '../../../backup/archive/index.js'
import { parsePointInTime } from '../../../base/index.js'
import { systemClock } from '../../../host/index.js'
import type { FlagValues } from '../common/flags.js'
import { badArguments } from '../common/run.js'

/** @throws CommandFailed */
export const targetOf = (flags: FlagValues): RecoveryTarget => {
  const revision = flags.count('to-revision')
  const time = flags.text('to-time')
  if (revision > 0 && time !== '') {
    throw badArguments('only one of --to-revision and --to-time')
  }
  if (time === '') return revision > 0 ? { kind: 'revision', revision } : { kind: 'newest' }
  const timeMs = parsePointInTime(time)
  if (timeMs === undefined) {
    const isLocal = parsePointInTime(`${time}Z`) !== undefined
    const problem = isLocal ? 'has no zone: add Z for UTC, or an offset as in' : 'is not a time with a zone, such as'
    const example = isLocal ? `${time.trim()}+01:00` : isoTime(systemClock.wallMs())
    throw badArguments(`--to-time: ${JSON.stringify(time)} ${problem} ${example}`)
  }
  return { kind: 'time', timeMs }
}
