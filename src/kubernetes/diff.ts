// Differences between two texts, by lines.

import { structuredPatch } from 'diff'

const CONTEXT_LINES = 2
/** Bounds on the search for the shortest diff, whose cost grows with edits x lines, and with edits squared. */
const EDITS_MAX = 1000
const STEPS_MAX = 10_000_000

const linesOf = (text: string): string[] => (text === '' ? [] : text.split('\n'))
const textOf = (lines: readonly string[]): string => lines.map((line) => `${line}\n`).join('')

export function diffLines(before: string, after: string): string[] {
  const [old, now] = [linesOf(before), linesOf(after)]
  const shorter = Math.min(old.length, now.length)
  let [head, tail] = [0, 0]
  while (head < shorter && old[head] === now[head]) head++
  while (head + tail < shorter && old.at(-1 - tail) === now.at(-1 - tail)) tail++
  const skipped = Math.max(0, head - CONTEXT_LINES)
  const middle = (lines: string[]): string[] => lines.slice(skipped, lines.length - Math.max(0, tail - CONTEXT_LINES))
  const [from, to] = [middle(old), middle(now)]
  const maxEditLength = Math.min(EDITS_MAX, Math.ceil(STEPS_MAX / (from.length + to.length)))
  const patch = structuredPatch('', '', textOf(from), textOf(to), '', '', { context: CONTEXT_LINES, maxEditLength })
  const signed = (sign: string, lines: string[], start: number, end: number): string[] =>
    lines.slice(start, end).map((line) => sign + line)
  const hunks = patch?.hunks ?? [
    {
      newStart: 1,
      lines: [
        signed(' ', now, skipped, head),
        signed('-', old, head, old.length - tail),
        signed('+', now, head, now.length - tail),
        signed(' ', now, now.length - tail, now.length - tail + CONTEXT_LINES),
      ].flat(),
    },
  ]
  return hunks.flatMap(({ lines, newStart }) =>
    skipped + newStart > 1 ? [`@@ line ${skipped + newStart}`, ...lines] : lines,
  )
}
