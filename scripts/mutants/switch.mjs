// Imported by each mutated file, so that it also works in the threads and servers that a test starts. MUTANT is the ID
// of the one that acts. The IDs of all that are reached go to the file MUTANTS_REACHED at once: a kill may follow.
import { appendFileSync } from 'node:fs'

const { MUTANT, MUTANTS_REACHED } = process.env
const on = Number(MUTANT)
const isReached = []

globalThis.isMutated = (id) => {
  if (!isReached[id] && MUTANTS_REACHED !== undefined) appendFileSync(MUTANTS_REACHED, `${id}\n`)
  isReached[id] = true
  return id === on
}
