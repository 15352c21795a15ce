// Finds the name of a subcommand among the words of a command line.

import { ETCDCTL_SWITCHES } from './etcdctl.ts'

/** Flags without a value that may precede a subcommand, as in `endpoint --cluster health`. */
const SWITCHES: ReadonlySet<string> = new Set([...ETCDCTL_SWITCHES, 'cluster'])

/** Returns the name that is `word`, or else the only one that starts with it: `compact` means `compaction`. */
export function commandNamed<Name extends string>(word: string, names: readonly Name[]): Name | undefined {
  const longer = names.filter((name) => word !== '' && name.startsWith(word))
  return longer.length === 1 ? longer[0] : longer.find((name) => name === word)
}

/** Rewrites `help snapshot save` as `snapshot save --help`. Other words are returned unchanged. */
export const expandHelp = (words: readonly string[]): readonly string[] =>
  words[0] === 'help' ? [...words.filter((word) => word !== 'help' && !word.startsWith('-')), '--help'] : words

export interface CommandAndArgs {
  /** Name of the subcommand; undefined if there is none. */
  readonly name: string | undefined
  readonly rest: readonly string[]
}

/**
 * Splits off the name of the subcommand, which may follow flags: `gateway --endpoints a:1 start`. Like cobra, takes the
 * word after a flag without `=` as its value, because only etcdctl's global flags are known yet.
 */
export const splitCommand = (words: readonly string[]): CommandAndArgs => {
  let at = 0
  for (let word = words[at]; word?.startsWith('-') === true; word = words[at]) {
    if (word === '--') return { name: undefined, rest: words }
    const isAlone = word.includes('=') || SWITCHES.has(word.slice(2))
    at += !isAlone && (word.startsWith('--') || word.length === 2) ? 2 : 1
  }
  return { name: words[at], rest: words.filter((_, i) => i !== at) }
}
