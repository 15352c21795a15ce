// Prints results in the formats of etcd's tools: simple, json, table, fields.

import { widthOf } from './columns.ts'
import { type Flag, type FlagValues, boolFlag, durationFlag } from './flags.ts'
import { CommandFailed, Exit } from './run.ts'

/** One output value, with its name and representation in each output format. */
export interface OutputField {
  /** Name in JSON and `fields`, and heading of the column. */
  readonly json: string
  readonly field: string
  readonly title: string
  readonly value: number | string
  /** Text for people; default: the value. */
  readonly text?: string
  /** Structure for JSON; default: the value. */
  readonly data?: object
}

export const FORMAT_FLAG: Flag = {
  name: 'write-out',
  short: 'w',
  kind: 'string',
  value: 'simple',
  help: 'set the output format (fields, json, simple, table)',
}

/** `FORMAT_FLAG` for output that is not a table. */
export const JSON_FLAG: Flag = { ...FORMAT_FLAG, help: 'set the output format (json, simple)' }

export const SECRETS_FLAG = boolFlag('show-secrets', 'show the data of Kubernetes Secrets instead of masking it')

/** Reads `JSON_FLAG`. Throws `CommandFailed` for another format. */
export function wantsJson(flags: FlagValues): boolean {
  const format = flags.text(JSON_FLAG.name)
  if (format !== 'simple' && format !== 'json') throw new CommandFailed('unsupported output format', Exit.badFormat)
  return format === 'json'
}

/** Flags of etcdutl that have no effect, since no command waits for a bbolt lock. */
export const IGNORED_FLAGS: readonly Flag[] = [durationFlag('timeout', '10s', 'no effect; accepted as in etcdutl')]

/**
 * Formats a single result. `format` is the value of `--write-out`.
 * @throws CommandFailed
 */
export const formatRow = (format: string, fields: readonly OutputField[]): string =>
  format === 'json' ? `${JSON.stringify(jsonOf(fields))}\n` : formatRows(format, [fields])

/**
 * Formats several results, which must all have the same fields. In JSON they become an array.
 * @throws CommandFailed
 */
export const formatRows = (format: string, rows: readonly (readonly OutputField[])[]): string => {
  switch (format) {
    case 'simple':
      return rows.map((fields) => `${fields.map(shown).join(', ')}\n`).join('')
    case 'json':
      return `${JSON.stringify(rows.map(jsonOf))}\n`
    case 'fields':
      return rows.map((fields) => fields.map(({ field, value }) => `"${field}" : ${value}\n`).join('')).join('\n')
    case 'table':
      return rows[0] === undefined
        ? ''
        : tableText(
            rows[0].map(({ title }) => title),
            rows.map((fields) => fields.map(shown)),
          )
    default:
      checkFormat(format)
      return ''
  }
}

/**
 * Checks the format before any work is done.
 * @throws CommandFailed
 */
export const checkFormat = (format: string): void => {
  if (['simple', 'json', 'fields', 'table'].includes(format)) return
  const message = format === 'protobuf' ? 'protobuf not supported as output format' : 'unsupported output format'
  throw new CommandFailed(message, Exit.badFormat)
}

const shown = ({ value, text }: OutputField): string => text ?? String(value)

const jsonOf = (fields: readonly OutputField[]): object =>
  Object.fromEntries(fields.map(({ json, value, data }) => [json, data ?? value]))

/** Draws a table as etcd's tools do: titles centered, cells to the right. */
export function tableText(titles: readonly string[], rows: readonly (readonly string[])[]): string {
  const widths = titles.map((title, i) => Math.max(title.length, ...rows.map((row) => widthOf(row[i]!))) + 2)
  const line = (left: string, middle: string, right: string): string =>
    `${left}${widths.map((width) => '─'.repeat(width)).join(middle)}${right}\n`
  const cells = (texts: readonly string[]): string => `│${texts.join('│')}│\n`
  const head = titles.map((title, i) => {
    const left = Math.floor((widths[i]! - title.length) / 2)
    return `${' '.repeat(left)}${title}`.padEnd(widths[i]!)
  })
  const lines = rows.map((row) => cells(row.map((cell, i) => `${' '.repeat(widths[i]! - 1 - widthOf(cell))}${cell} `)))
  const body = rows.length === 0 ? '' : `${line('├', '┼', '┤')}${lines.join('')}`
  return `${line('┌', '┬', '┐')}${cells(head)}${body}${line('└', '┴', '┘')}`
}

/** Makes untrusted text safe for one line of a terminal: replaces control characters and direction marks. */
export const sanitizeForTerminal = (text: string): string => text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, '\uFFFD')
