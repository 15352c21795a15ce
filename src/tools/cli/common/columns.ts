// Aligns text in columns for a terminal.

import { stripVTControlCharacters } from 'node:util'

/** Characters that take two columns of a terminal, and those that take none. */
const WIDE =
  /[\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\uff01-\uff60\u{20000}-\u{3fffd}\p{Emoji_Presentation}]/gu
const COMBINING = /[\p{Mn}\p{Me}\p{Cf}]/gu

/**
 * Returns the columns that a line takes; colours take none. The package `string-width` is more exact for joined emoji,
 * but loading it costs a command about 30 ms.
 */
export const widthOf = (text: string): number =>
  /^[ -~]*$/.test(text)
    ? text.length
    : [...stripVTControlCharacters(text).replace(COMBINING, '').replace(WIDE, '  ')].length

/**
 * Returns a line for each row, with `gap` between its cells. Cells are aligned to the left, unless `isRight` holds for
 * their column. No line ends in padding.
 */
export function alignedLines(
  rows: readonly (readonly string[])[],
  gap: string,
  isRight: (column: number) => boolean = () => false,
): string[] {
  const widths: number[] = []
  for (const row of rows) row.forEach((cell, i) => (widths[i] = Math.max(widths[i] ?? 0, widthOf(cell))))
  const padded = (cell: string, i: number): string => {
    const padding = ' '.repeat(widths[i]! - widthOf(cell))
    return isRight(i) ? padding + cell : i < widths.length - 1 ? cell + padding : cell
  }
  return rows.map((row) => `${row.map(padded).join(gap)}\n`)
}

/** Returns the lines of a help that list names, each with its explanation, in cobra's layout. */
export const helpLines = (rows: readonly (readonly [name: string, help: string])[]): string[] =>
  alignedLines(rows, '   ').map((line) => `  ${line}`)
