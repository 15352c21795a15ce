// `quorate backup run|list|verify|restore|dismiss`: continuous backup of any etcd cluster, which loses seconds at most.

import { runGroup } from '../common/run.js'
import type { Command } from '../command.js'
import { dismiss } from './dismiss.js'
import { list } from './list.js'
import { restore } from './restore.js'
import { run } from './run.js'
import { verify } from './verify.js'

export const backup: Command = (words) => runGroup('quorate backup', { run, list, verify, restore, dismiss }, words)
