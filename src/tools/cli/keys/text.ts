// Keys, values, counts and tables as text for a terminal.

export { printableKey, printableValue } from '../../../base/index.js'

export const countText = (count: number): string => Math.round(count).toLocaleString('en')

export const pluralText = (count: number, noun: string): string =>
  `${countText(count)} ${noun}${count === 1 ? '' : 's'}`

/** Aligns the first `numbers` columns to the right. Without rows, the table is empty. */
export function tableText(titles: readonly string[], rows: readonly (readonly string[])[], numbers: number): string {
  const widths = titles.map((title, i) => Math.max(title.length, ...rows.map((row) => row[i]!.length)))
  const cell = (text: string, i: number): string =>
    i < numbers ? text.padStart(widths[i]!) : i < titles.length - 1 ? text.padEnd(widths[i]!) : text
  return rows.length === 0 ? '' : [titles, ...rows].map((row) => `${row.map(cell).join('  ')}\n`).join('')
}
