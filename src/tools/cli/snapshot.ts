// `quorate snapshot save|status|restore`, compatible with etcdctl and etcdutl.

import type { Command } from './command.js'
import { TOOL } from './common/program.js'
import { exitWith, runGroup } from './common/run.js'
import { restore } from './snapshot-restore.js'
import { save } from './snapshot-save.js'
import { status } from './snapshot-status.js'

export const snapshot: Command = (words) =>
  runGroup('quorate snapshot', { ...(TOOL !== 'etcdutl' && { save }), status, restore }, words).then(exitWith)
