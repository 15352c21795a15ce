// Compares the output that a page shows with what a command printed.
import type { Test } from 'tap'

/** Parts of an output that differ from run to run, and their placeholders. The order matters. */
const VARYING: readonly (readonly [RegExp, string])[] = [
  [/\bquorate \d+\.\d+\.\d+( \([^)]*\))?/g, 'quorate <version>'],
  [/\b(\d{4}-\d\d-\d\d[T ])?\d\d:\d\d:\d\d(\.\d+)?Z?/g, '<time>'],
  [/(?<=-)\d{10}(?=-)/g, '<time>'],
  [/\b\d[\d.,]* ?(µs|ms|s|min|h)\b/g, '<duration>'],
  [/\b\d[\d.,]* (bytes?|[kMG]?B|[KMG]iB)\b/g, '<size>'],
  // IDs of 64 bits are printed without leading zeros.
  [/\b([0-9a-f]{8}|[0-9a-f]{11,16})\b/g, '<id>'],
  // The widths of columns follow their content.
  [/─+/g, '─'],
  [/[ \t]+/g, ' '],
]

/** A shown line that stands for any number of lines. */
const OMISSION = '...'

function linesOf(output: string, alsoVarying: readonly RegExp[]): string[] {
  const rules = [...alsoVarying.map((pattern) => [pattern, '<varies>'] as const), ...VARYING]
  return rules
    .reduce((text, [pattern, placeholder]) => text.replaceAll(pattern, placeholder), output)
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '')
}

function agree(printed: readonly string[], [first, ...rest]: readonly string[]): boolean {
  if (first === undefined) return printed.length === 0
  if (first !== OMISSION) return printed[0] === first && agree(printed.slice(1), rest)
  return [...printed.keys(), printed.length].some((omitted) => agree(printed.slice(omitted), rest))
}

/**
 * Tells whether `printed` equals `shown`, apart from IDs, times, sizes, quorate's version, spacing, and matches of the
 * global patterns `alsoVarying`. A shown line `...` stands for any number of lines.
 */
export const isShown = (printed: string, shown: string, ...alsoVarying: readonly RegExp[]): boolean =>
  agree(linesOf(printed, alsoVarying), linesOf(shown, alsoVarying))

/** Asserts {@link isShown}. */
export function matchesShown(t: Test, printed: string, shown: string, ...alsoVarying: readonly RegExp[]): void {
  t.ok(isShown(printed, shown, ...alsoVarying), 'the page shows this output', { printed, shown })
}
