// `quorate snapshot save|status|restore`, compatible with etcdctl and etcdutl.

import type { Command } from './command.js'
import { exitWith, runGroup } from './common/run.js'
import { restore } from './snapshot-restore.js'
import { save } from './snapshot-save.js'
import { status } from './snapshot-status.js'

export const snapshot: Command = (words) =>
  runGroup('quorate snapshot', { save, status, restore }, words).then(exitWith)
