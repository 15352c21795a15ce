import { nearestName } from '../../base/index.ts'

/** Minimum length of a word for a suggestion by substring. Shorter words occur in too many names. */
const PART_LENGTH_MIN = 4

/** Returns the flag or command that `given` probably means: a name with a typo, or a part of only one name. */
export function suggestionFor(given: string, names: readonly string[]): string | undefined {
  const containing = given.length < PART_LENGTH_MIN ? [] : names.filter((name) => name.includes(given))
  return nearestName(given, names) ?? (containing.length === 1 ? containing[0] : undefined)
}
