// `quorate cert create|renew|rotate`: a CA, and the certificates of members and clients.

import type { Command } from '../command.js'
import { runGroup } from '../common/run.js'
import { create } from './create.js'
import { renew } from './renew.js'
import { rotate } from './rotate.js'

export const cert: Command = (words) => runGroup('quorate cert', { create, renew, rotate }, words)
