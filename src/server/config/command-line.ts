// Parses the command line by the rules of Go's flag package.

import { shownArguments } from '../../base/index.ts'
import { FLAG_GROUPS, type FlagName, isFlagName, flagDefinition } from './flag-table.ts'
import { quote } from './go-text.ts'
import { flagHelp, usage } from './help.ts'
import { type ExitOutcome, exit } from './outcome.ts'
import { shownValue } from './environment.ts'
import { type Settings, isBooleanFlag } from './settings.ts'
import { suggestionFor } from './suggestion.ts'

/**
 * Applies `argv`, which excludes the program's name, to `settings`. Stops at the first argument that is not a flag, and
 * returns it as `stray`, unless it is part of a secret. Returns an `ExitOutcome` for `--help` or an invalid flag.
 */
export const parseCommandLine = (
  argv: readonly string[],
  settings: Settings,
): { readonly stray: string | undefined } | ExitOutcome => {
  const shown = shownArguments(argv)
  for (let i = 0; i < argv.length; i++) {
    const argument = argv[i]!
    if (argument.length < 2 || !argument.startsWith('-')) return { stray: shown[i] }
    if (argument === '--') return { stray: shown[i + 1] }
    const body = argument.slice(argument.startsWith('--') ? 2 : 1)
    if (body === '' || body.startsWith('-') || body.startsWith('=')) return refuse(`bad flag syntax: ${shown[i]}`)
    const cut = body.indexOf('=', 1)
    const name = cut < 0 ? body : body.slice(0, cut)
    let value = cut < 0 ? undefined : body.slice(cut + 1)
    if (!isFlagName(name)) {
      if (name === 'help' || name === 'h') return exit(0, { stderr: usage(), stdout: flagHelp() })
      return refuseUnknown(name)
    }
    if (value === undefined) {
      if (isBooleanFlag(flagDefinition(name))) value = 'true'
      else if (i + 1 < argv.length) value = argv[++i]!
      else return refuse(`flag needs an argument: -${name}`)
    }
    const error = settings.setText(name, value)
    if (error !== undefined) return refuse(badValue(name, shownValue(name, value), error))
  }
  return { stray: undefined }
}

const badValue = (name: FlagName, value: string, error: string): string =>
  flagDefinition(name).kind === 'bool'
    ? `invalid boolean value ${quote(value)} for -${name}: ${error}`
    : `invalid value ${quote(value)} for flag -${name}: ${error}`

const refuse = (message: string, advice = usage()): ExitOutcome => exit(2, { stderr: `${message}\n${advice}` })

/**
 * Reports an unknown flag in etcd's words. If a similar flag exists, suggests it and omits the long usage text, which
 * would push the suggestion off the screen.
 */
function refuseUnknown(name: string): ExitOutcome {
  const documented = FLAG_GROUPS.flatMap(({ shown, flags }) => (shown ? Object.keys(flags) : []))
  const meant = suggestionFor(name, [...documented, 'config-file', 'version', 'help'])
  const advice = meant === undefined ? usage() : `Did you mean --${meant}? "etcd --help" lists all flags.\n`
  return refuse(`flag provided but not defined: -${name}`, advice)
}
