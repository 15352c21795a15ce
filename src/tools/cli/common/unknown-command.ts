import { nearestName } from '../../../base/index.js'

/** One line about a word that names none of `commands`. `group` is the way to them, for example `quorate snapshot`. */
export const unknownCommand = (group: string, word: string, commands: readonly string[]): string => {
  const near = nearestName(word, commands)
  const advice = near === undefined ? `It has: ${commands.join(', ')}` : `Did you mean "${group} ${near}"?`
  return `Error: unknown command ${JSON.stringify(word)} for "${group}". ${advice}\n`
}
