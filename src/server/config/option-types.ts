// Turns the flags into options for programs that embed a member: generates the interface `FlagOptions`, and converts
// such options back to arguments.

import { unknownOption } from '../../base/index.ts'
import type { FlagRow } from './flag-row.ts'
import { FLAG_GROUPS, type FlagName, isFlagName, flagDefinition } from './flag-table.ts'

/** Flag groups that get no options: the embedding API replaces them, or they make sense only for a separate process. */
const LEFT_OUT: ReadonlySet<string> = new Set(['Logging', 'Command', 'Deprecated', 'Removed', 'Ignored'])
/** The only logging flag that becomes an option. The option `logger` replaces the others. */
const LOG_LEVEL: FlagName = 'log-level'

export const optionName = (flag: string): string => flag.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase())

const OPTIONS: ReadonlyMap<string, FlagName> = new Map(
  FLAG_GROUPS.flatMap(({ title, flags }) =>
    Object.keys(flags).filter((flag) => !LEFT_OUT.has(title) || flag === LOG_LEVEL),
  )
    .filter(isFlagName)
    .map((flag) => [optionName(flag), flag]),
)

/** Returns the source text of ../embed/flag-options.ts. */
export const optionTypes = (): string => {
  const fields = [...OPTIONS].map(([name, flag]) => {
    const row = flagDefinition(flag)
    const initial = row.initial === '' ? '' : ` Default: \`${row.initial}\`.`
    return `  /** ${row.help}${initial} */\n  readonly ${name}?: ${typeOf(row)} | undefined\n`
  })
  return `// Written by \`npm run generate\` from the table of flags.

/** etcd's flags by their names. Durations are numbers of milliseconds, or texts as \`5m\`. */
export interface FlagOptions {
${fields.join('')}}
`
}

const typeOf = ({ kind, choices }: FlagRow): string => {
  switch (kind) {
    case 'bool':
      return 'boolean'
    case 'int':
    case 'int64':
    case 'uint':
    case 'uint32':
    case 'uint64':
      return 'number'
    case 'duration':
    case 'size':
      return 'number | string'
    case 'urls':
    case 'origins':
    case 'set':
    case 'list':
      return 'string | readonly string[]'
    case 'gates':
      return 'Readonly<Record<string, boolean>>'
    default:
      return choices === undefined ? 'string' : choices.map((choice) => `'${choice}'`).join(' | ')
  }
}

/**
 * Converts options to command-line arguments. `others` are the names of options that the caller handles itself.
 * @throws TypeError for unknown names and values of other types
 */
export const optionsToArguments = (
  options: Readonly<Record<string, unknown>>,
  others: readonly string[] = [],
): string[] =>
  Object.entries(options).flatMap(([name, value]) => {
    const flag = OPTIONS.get(name)
    if (flag === undefined) throw unknownOption(name, [...OPTIONS.keys(), ...others])
    if (value === undefined) return []
    return [`--${flag}=${argumentValue(name, flagDefinition(flag), value)}`]
  })

const argumentValue = (name: string, { kind }: FlagRow, value: unknown): string => {
  if (kind === 'gates' && typeof value === 'object' && value !== null)
    return Object.entries(value)
      .map(([gate, isOn]) => `${gate}=${isOn}`)
      .join(',')
  if (kind === 'duration' && typeof value === 'number') return `${value}ms`
  if (Array.isArray(value)) return value.join(',')
  if (typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean') return String(value)
  throw new TypeError(`the option ${name} cannot be ${value === null ? 'null' : `of type ${typeof value}`}`)
}
