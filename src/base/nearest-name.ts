import leven from 'leven'

/**
 * Finds the probably intended name, in spite of wrong case, dashes and a few letters. Undefined when no name is near.
 */
export const nearestName = (given: string, names: Iterable<string>): string | undefined => {
  const wanted = lettersOf(given)
  let nearest: string | undefined
  let least = Math.max(1, Math.floor(wanted.length / 4))
  for (const name of names) {
    const distance = distanceOf(wanted, lettersOf(name))
    if (distance > least || (distance === least && nearest !== undefined)) continue
    least = distance
    nearest = name
  }
  return nearest
}

const lettersOf = (name: string): string => name.toLowerCase().replaceAll(/[^a-z0-9]/g, '')

const sorted = (letters: string): string => [...letters].sort().join('')

/** Edit distance. `leven` counts a swap of neighbours as two edits, which would put "gte" too far from "get". */
const distanceOf = (a: string, b: string): number => {
  const edits = leven(a, b)
  return edits > 1 && a.length === b.length && sorted(a) === sorted(b) ? edits - 1 : edits
}

/** Error for an unknown option, which suggests the nearest of `names`. */
export const unknownOption = (given: string, names: readonly string[]): TypeError => {
  const near = nearestName(given, names)
  return new TypeError(`there is no option ${given}${near === undefined ? '' : `; did you mean ${near}?`}`)
}
