// Reads and checks the flags of a benchmark.
import { parseArgs } from 'node:util'
import { missingTool } from '../../scripts/tools.mjs'

/** Takes each flag's default, whose type is the flag's type; without a default it is text. Adds --record. */
export function readOptions(defaults) {
  const options = { record: { type: 'string' } }
  for (const [name, value] of Object.entries(defaults)) options[name] = { type: value === false ? 'boolean' : 'string' }
  try {
    const { values } = parseArgs({ options })
    for (const name of Object.keys(values).filter((name) => typeof defaults[name] === 'number')) {
      values[name] = Number(values[name])
      if (!(values[name] >= 0)) refuse(`--${name} takes a number that is not negative`)
    }
    return { ...defaults, ...values }
  } catch (error) {
    refuse(error.message)
  }
}

export function needPositive(options, ...names) {
  for (const name of names) if (!((options[name] ?? 1) > 0)) refuse(`--${name} takes a positive number`)
}

/** Ignores `false` and `undefined`. */
export function needTools(...tools) {
  for (const tool of tools) if (tool && missingTool(tool) !== undefined) refuse(missingTool(tool))
}

/** Returns the words of a flag that takes a list, or all `allowed` ones if it has no value. */
export function choices(options, name, allowed) {
  const chosen = [...new Set(options[name]?.split(',') ?? allowed)]
  return chosen.every((word) => allowed.includes(word)) ? chosen : refuse(`--${name} takes ${allowed}`)
}

export const wordsOf = (text) => text.split(' ').filter(Boolean)

export function refuse(message) {
  console.error(message)
  process.exit(1)
}
