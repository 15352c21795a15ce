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

/** Edit distance: letters to add, remove and replace, and neighbours to swap. */
const distanceOf = (a: string, b: string): number => {
  let twoAbove: number[] = []
  let above = Array.from({ length: b.length + 1 }, (_, i) => i)
  for (let i = 1; i <= a.length; i++) {
    const row = [i]
    for (let j = 1; j <= b.length; j++) {
      const replaced = above[j - 1]! + (a[i - 1] === b[j - 1] ? 0 : 1)
      const swapped = j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1] ? twoAbove[j - 2]! + 1 : Infinity
      row.push(Math.min(replaced, swapped, above[j]! + 1, row[j - 1]! + 1))
    }
    twoAbove = above
    above = row
  }
  return above[b.length]!
}

/** Error for an unknown option, which suggests the nearest of `names`. */
export const unknownOption = (given: string, names: readonly string[]): TypeError => {
  const near = nearestName(given, names)
  return new TypeError(`there is no option ${given}${near === undefined ? '' : `; did you mean ${near}?`}`)
}
