// The top level of `quorate`, with its commands and the server's flags: as help, and as candidates for a shell.

import { COMMAND_SUMMARIES, FLAG_GROUPS, flagList } from '../../server/config/index.js'
import { answerOfGroup } from './common/candidates.js'
import { boolFlag, textFlag } from './common/flags.js'
import { asTyped } from './common/program.js'
import { groupHelp } from './common/run.js'

/** Prints everything to standard output, the commands first, so that a pager starts with them. */
export function help(): number {
  const server = `\nWithout a command, "${asTyped('quorate')} [flags]" starts a server. --version prints its version, and
--config-file names a file that replaces all flags and variables. The other flags:\n`
  process.stdout.write(groupHelp('quorate', Object.entries(COMMAND_SUMMARIES)) + server + flagList())
  return 0
}

export function completeServer(words: readonly string[]): number {
  const rows = FLAG_GROUPS.flatMap(({ shown, title, flags }) =>
    shown || title === 'Command' ? Object.entries(flags) : [],
  )
  const flags = rows.map(([name, { kind, help }]) =>
    kind === 'bool' ? boolFlag(name, help) : textFlag(name, '', help),
  )
  const commands = Object.entries({ ...COMMAND_SUMMARIES, help: 'Print the help of a command' })
  process.stdout.write(answerOfGroup(words, commands, flags))
  return 0
}
