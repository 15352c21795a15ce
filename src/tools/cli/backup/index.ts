// `quorate backup run|list|verify|restore|dismiss`: continuous backup of any etcd cluster, which loses seconds at most.

import { runGroup } from '../common/run.ts'
import type { Command } from '../command.ts'
import { dismiss } from './dismiss.ts'
import { list } from './list.ts'
import { restore } from './restore.ts'
import { run } from './run.ts'
import { verify } from './verify.ts'

export const backup: Command = (words) => runGroup('quorate backup', { run, list, verify, restore, dismiss }, words)
