// Shortens a list that makes a test fail.

/** Returns the shortest prefix of a list that `fails`, assuming that longer ones fail too. */
export const firstFailing = async <T>(
  list: readonly T[],
  fails: (list: readonly T[]) => Promise<boolean>,
): Promise<readonly T[]> => {
  let [passing, failing] = [0, list.length]
  while (failing - passing > 1) {
    const middle = (passing + failing) >> 1
    if (await fails(list.slice(0, middle))) failing = middle
    else passing = middle
  }
  return list.slice(0, failing)
}

/**
 * `fails` runs a shorter list and reports whether it still fails. Drops halves, then quarters and so on down to single
 * items (delta debugging), until `deadline` (a value of `performance.now`).
 */
export const shrink = async <T>(
  list: readonly T[],
  fails: (list: readonly T[]) => Promise<boolean>,
  deadline: number,
): Promise<readonly T[]> => {
  let short = list
  let size = Math.ceil(short.length / 2)
  while (size >= 1 && short.length > 0) {
    let removed = false
    for (let start = 0; start < short.length && performance.now() < deadline;) {
      const rest = [...short.slice(0, start), ...short.slice(start + size)]
      if (await fails(rest)) {
        short = rest
        removed = true
      } else {
        start += size
      }
    }
    if (performance.now() >= deadline || (size === 1 && !removed)) break
    if (!removed || size > short.length) size = Math.min(Math.ceil(size / 2), size - 1 || 1)
  }
  return short
}
