// Prints results in the formats of etcd's tools: simple, json, table, fields.

import type { Flag } from './flags.js'
import { CommandFailed, Exit } from './run.js'

/** A value with its names and forms for all formats. */
export interface Field {
  /** Name in JSON and `fields`, and heading of the column. */
  readonly json: string
  readonly field: string
  readonly title: string
  readonly value: number | string
  /** Text for people; default: the value. */
  readonly text?: string
}

export const FORMAT_FLAG: Flag = {
  name: 'write-out',
  short: 'w',
  kind: 'string',
  value: 'simple',
  help: 'set the output format (fields, json, simple, table)',
}

/** Flags of etcdutl's commands that have no use here, as nothing waits for a lock of bbolt. */
export const IGNORED_FLAGS: readonly Flag[] = [
  { name: 'timeout', kind: 'duration', value: '10s', help: 'accepted for scripts; does nothing' },
]

/** `format` is the value of `FORMAT_FLAG`. @throws CommandFailed */
export const formatRow = (format: string, fields: readonly Field[]): string =>
  format === 'json' ? `${JSON.stringify(jsonOf(fields))}\n` : formatRows(format, [fields])

/** All rows need the same fields. JSON is an array of rows. @throws CommandFailed */
export const formatRows = (format: string, rows: readonly (readonly Field[])[]): string => {
  switch (format) {
    case 'simple':
      return rows.map((fields) => `${fields.map(shown).join(', ')}\n`).join('')
    case 'json':
      return `${JSON.stringify(rows.map(jsonOf))}\n`
    case 'fields':
      return rows.map((fields) => fields.map(({ field, value }) => `"${field}" : ${value}\n`).join('')).join('\n')
    case 'table':
      return table(rows)
    default:
      checkFormat(format)
      return ''
  }
}

/** Checks the format before any work is done. @throws CommandFailed */
export const checkFormat = (format: string): void => {
  if (['simple', 'json', 'fields', 'table'].includes(format)) return
  const message = format === 'protobuf' ? 'protobuf not supported as output format' : 'unsupported output format'
  throw new CommandFailed(message, Exit.badFormat)
}

const shown = ({ value, text }: Field): string => text ?? String(value)

const jsonOf = (fields: readonly Field[]): object => Object.fromEntries(fields.map(({ json, value }) => [json, value]))

const table = (rows: readonly (readonly Field[])[]): string => {
  const [first] = rows
  if (first === undefined) return ''
  const widths = first.map(
    ({ title }, i) => Math.max(title.length, ...rows.map((fields) => shown(fields[i]!).length)) + 2,
  )
  const line = (left: string, middle: string, right: string): string =>
    `${left}${widths.map((width) => '─'.repeat(width)).join(middle)}${right}\n`
  const cells = (texts: readonly string[]): string => `│${texts.join('│')}│\n`
  const titles = first.map(({ title }, i) => {
    const left = Math.floor((widths[i]! - title.length) / 2)
    return `${' '.repeat(left)}${title}`.padEnd(widths[i]!)
  })
  const lines = rows.map((fields) => cells(fields.map((field, i) => `${shown(field)} `.padStart(widths[i]!))))
  return `${line('┌', '┬', '┐')}${cells(titles)}${line('├', '┼', '┤')}${lines.join('')}${line('└', '┴', '┘')}`
}

const UNITS = ['B', 'kB', 'MB', 'GB', 'TB', 'PB', 'EB']

/** `20 kB`, `8.2 kB`: powers of 1000, with one decimal place below ten. */
export const humanBytes = (bytes: number): string => {
  if (bytes < 10) return `${bytes} B`
  let power = 0
  while (bytes >= 1000 ** (power + 1) && power < UNITS.length - 1) power++
  const value = Math.floor((bytes / 1000 ** power) * 10 + 0.5) / 10
  // Go rounds halves to even.
  const whole = Math.abs(value % 1) === 0.5 ? 2 * Math.round(value / 2) : Math.round(value)
  return `${value < 10 ? value.toFixed(1) : whole} ${UNITS[power]}`
}

/** Text of others for one line of a terminal: characters that control it, or the direction of text, are replaced. */
export const plainText = (text: string): string => text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, '\uFFFD')
