// Shell completion, in the protocol of cobra's hidden command `__complete`. The output is:
//
//   a line for each candidate, with its description after a tab
//   a last line `:4`, or `:0` if the shell may offer file names in their place
//
// Each command completes its own flags. A completion request ("question") reaches it as a special first word, followed
// by the typed words, the last of which is incomplete.

import type { Flag } from './flags.ts'
import { splitCommand } from './split-command.ts'

type Candidate = readonly [word: string, description?: string]

/** Prefix of the word that marks a completion request. No real argument, such as a key, can contain a NUL. */
const MARK = '\0'
const PLAIN = '__completeNoDesc'

/** Returns the word that marks a completion request, if `name` is one of cobra's hidden completion commands. */
export const completionMarkerFor = (name: string | undefined): string | undefined =>
  name === '__complete' || name === PLAIN ? MARK + name : undefined

export const isCompletionRequest = (words: readonly string[]): boolean => words[0]?.startsWith(MARK) === true

/** Offers those of `candidates` that start with the incomplete word. Without any, it allows file names. */
function answer(words: readonly string[], candidates: readonly Candidate[], start = words.at(-1)!): string {
  const lines = candidates
    .filter(([word]) => word.startsWith(start))
    .map(([word, text]) => (!text || words[0] === MARK + PLAIN ? `${word}\n` : `${word}\t${text}\n`))
  return `${lines.sort().join('')}:${candidates.length === 0 ? 0 : 4}\n`
}

/**
 * Returns the completions for a command without subcommands. Values come from the help texts: a flag's help that ends
 * with `(a, b)` lists its values, and a `usage` that starts with `{a | b}` lists those of the first argument.
 */
export function completeFlags(words: readonly string[], flags: readonly Flag[], usage = ''): string {
  const [last = '', before = ''] = words.slice(1).reverse()
  const listIn = (pattern: RegExp, text: string): Candidate[] =>
    [...(pattern.exec(text)?.[1] ?? '').matchAll(/\w+/g)].map(([word]) => [word])
  const flagOf = (word: string): Flag | undefined =>
    flags.find(({ name, short }) => word === `--${name}` || (short !== undefined && word === `-${short}`))
  const valuesOf = (flag?: Flag): Candidate[] => listIn(/\((\w+(?:, \w+)+)\)$/, flag?.help ?? '')
  if (words.slice(0, -1).includes('--')) return answer(words, [])
  if ((flagOf(before)?.kind ?? 'bool') !== 'bool') return answer(words, valuesOf(flagOf(before)))
  const [, name, value] = /^(-[^=]+)=(.*)/s.exec(last) ?? []
  if (name !== undefined) return answer(words, valuesOf(flagOf(name)), value)
  if (!last.startsWith('-')) return answer(words, words.length > 2 ? [] : listIn(/^\{(\w+(?: \| \w+)+)\}/, usage))
  const names = flags.flatMap(({ name, short, help }): Candidate[] =>
    short === undefined
      ? [[`--${name}`, help]]
      : [
          [`--${name}`, help],
          [`-${short}`, help],
        ],
  )
  return answer(words, [...names, ['--help', 'show this help']])
}

/** Splits a completion request into the subcommand that is already typed, and the request to pass on to it. */
export function splitCompletionRequest(words: readonly string[]): { name: string | undefined; rest: string[] } {
  const typed = words.slice(1, -1)
  const { name, rest } = splitCommand(typed[0] === 'help' ? typed.slice(1) : typed)
  return { name, rest: [words[0]!, ...rest, words.length > 1 ? words.at(-1)! : ''] }
}

/** Returns the completions for a command with subcommands: the names of `commands`, or `flags`. */
export function completeSubcommands(
  words: readonly string[],
  commands: readonly Candidate[],
  flags: readonly Flag[],
): string {
  const { name, rest } = splitCompletionRequest(words)
  const isName = name === undefined && splitCommand([...rest.slice(1, -1), 'x']).name !== undefined
  return isName && !rest.at(-1)!.startsWith('-') ? answer(rest, commands) : completeFlags(rest, flags)
}

/** Returns the flags that all of `commands` take, which may therefore precede the name. */
export function sharedFlags(commands: readonly { flags: readonly Flag[]; globalFlags?: readonly Flag[] }[]): Flag[] {
  const lists = commands.map(
    ({ flags, globalFlags = [] }) => new Map([...globalFlags, ...flags].map((flag) => [flag.name, flag])),
  )
  return [...(lists[0]?.values() ?? [])].filter(({ name }) => lists.every((list) => list.has(name)))
}
