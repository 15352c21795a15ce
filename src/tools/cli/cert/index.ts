// `quorate cert create|renew|rotate`: a CA, and the certificates of members and clients.

import type { Command } from '../command.ts'
import { runGroup } from '../common/run.ts'
import { create } from './create.ts'
import { renew } from './renew.ts'
import { rotate } from './rotate.ts'

export const cert: Command = (words) => runGroup('quorate cert', { create, renew, rotate }, words)
