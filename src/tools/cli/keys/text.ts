// Keys, values, counts and tables as text for a terminal.

import { alignedLines } from '../common/columns.ts'

export { printableKey, printableValue } from '../../../base/index.ts'

export const countText = (count: number): string => Math.round(count).toLocaleString('en')

export const pluralText = (count: number, noun: string): string =>
  `${countText(count)} ${noun}${count === 1 ? '' : 's'}`

/** Aligns the first `numbers` columns to the right. Without rows, the table is empty. */
export const tableText = (titles: readonly string[], rows: readonly (readonly string[])[], numbers: number): string =>
  rows.length === 0 ? '' : alignedLines([titles, ...rows], '  ', (column) => column < numbers).join('')
