/** Splits off the name of the subcommand, which may follow flags: `gateway --endpoints a:1 start`. */
export interface SplitWords {
  /** Undefined if there is none. */
  readonly name: string | undefined
  readonly rest: readonly string[]
}

/**
 * Like etcd's library, takes the word after a flag without `=` as its value, because the flags of the subcommand are
 * not known yet.
 */
export const splitCommand = (words: readonly string[]): SplitWords => {
  let at = 0
  for (let word = words[at]; word?.startsWith('-') === true; word = words[at]) {
    if (word === '--') return { name: undefined, rest: words }
    at += !word.includes('=') && (word.startsWith('--') || word.length === 2) ? 2 : 1
  }
  return { name: words[at], rest: words.filter((_, i) => i !== at) }
}
