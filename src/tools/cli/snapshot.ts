// `quorate snapshot save|status|restore`, compatible with etcdctl and etcdutl.

import { keepIgnoredSignals } from '../../host/index.js'
import type { Command } from './command.js'
import { EMULATED_TOOL } from './common/program.js'
import { exitWith, runGroup } from './common/run.js'
import { expandHelp, splitCommand } from './common/split-command.js'
import { GLOBAL_FLAGS } from './etcdctl/global-flags.js'
import { restore } from './snapshot-restore.js'
import { save } from './snapshot-save.js'
import { status } from './snapshot-status.js'

/** Scripts for etcdctl up to 3.5 pass their connection flags to all three commands. */
const IGNORING = { globalFlags: GLOBAL_FLAGS }

const COMMANDS =
  EMULATED_TOOL === 'etcdutl'
    ? { status, restore }
    : { save, status: { ...status, ...IGNORING }, restore: { ...restore, ...IGNORING } }

export const snapshot: Command = (words) => {
  keepIgnoredSignals(EMULATED_TOOL !== undefined)
  // `s` would be ambiguous here. etcdctl 3.7 has no `status`, so scripts may use `s` for `save`.
  const { name, rest } = splitCommand(expandHelp(words))
  return runGroup(
    'quorate snapshot',
    COMMANDS,
    name === 's' && 'save' in COMMANDS ? ['save', ...rest] : words,
    undefined,
    { hasShortForms: true },
  ).then(exitWith)
}
