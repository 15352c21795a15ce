// The lines of a difference, with the changed part of each line marked. A long line loses its middle, never its change.

import { element } from './dom.ts'
import { countText } from './words.ts'

/** Lines that are shown of each side of a change, and lines after which no further change begins. */
const LINES_SHOWN = 1000
/** Characters that are shown of the changed part of a line, and of each unchanged part. */
const [CHANGED_SHOWN, UNCHANGED_SHOWN] = [4096, 160]

/** `lines` are those of `diffLines`. */
export function renderDiff(lines: readonly string[]): HTMLElement[] {
  const shown: HTMLElement[] = []
  let i = 0
  const take = (sign: string): string[] => {
    const start = i
    while (lines[i]?.startsWith(sign) === true) i++
    return lines.slice(start, i).map((line) => line.slice(1))
  }
  while (i < lines.length && shown.length < LINES_SHOWN) {
    const [removed, added] = [take('-'), take('+')]
    shown.push(...changedLines('del', '- ', removed, added), ...changedLines('ins', '+ ', added, removed))
    if (removed.length + added.length > 0) continue
    const line = lines[i++]!
    if (line.startsWith('@')) shown.push(gap(line))
    else shown.push(element('span', '', '  ', ...shortened(line.slice(1), UNCHANGED_SHOWN)))
  }
  return [...shown, ...omitted(lines.length - i)]
}

const omitted = (lines: number): HTMLElement[] =>
  lines > 0 ? [gap(`${countText(lines)} more line${lines === 1 ? '' : 's'}: quorate history`)] : []

export const gap = (text: string): HTMLElement => element('span', 'gap', text)

/** Renders one side of a change. A line is compared with the one in its place, or else with one that begins alike. */
function changedLines(tag: string, sign: string, lines: readonly string[], others: readonly string[]): HTMLElement[] {
  const startOf = (line: string): string => line.slice(0, UNCHANGED_SHOWN)
  const byStart = new Map(others.slice(0, LINES_SHOWN).map((other) => [startOf(other), other]))
  const shown = lines.slice(0, LINES_SHOWN).map((line, i) => {
    const other = lines.length === others.length ? others[i] : byStart.get(startOf(line))
    return element(tag, '', sign, ...(other === undefined ? shortened(line, CHANGED_SHOWN) : marked(line, other)))
  })
  return [...shown, ...omitted(lines.length - shown.length)]
}

function marked(line: string, other: string): (Node | string)[] {
  const shorter = Math.min(line.length, other.length)
  let [head, tail] = [0, 0]
  while (head < shorter && line[head] === other[head]) head++
  while (head + tail < shorter && line.at(-1 - tail) === other.at(-1 - tail)) tail++
  const start = head - Number(isInCharacter(line, head))
  const end = line.length - tail + Number(isInCharacter(line, line.length - tail))
  return [
    ...shortened(line.slice(0, start), UNCHANGED_SHOWN),
    element('mark', '', ...shortened(line.slice(start, end), CHANGED_SHOWN)),
    ...shortened(line.slice(end), UNCHANGED_SHOWN),
  ]
}

/** Keeps both ends of a long text. The note in between is an element, which no value can imitate. */
function shortened(text: string, lengthMax: number): (Node | string)[] {
  if (text.length <= lengthMax * 1.5) return [text]
  const cutAt = (i: number): number => i - Number(isInCharacter(text, i))
  const [start, end] = [cutAt(lengthMax / 2), cutAt(text.length - lengthMax / 2)]
  return [text.slice(0, start), gap(`… ${countText(end - start)} characters …`), text.slice(end)]
}

/** Reports whether a cut before position `i` would split a surrogate pair. */
const isInCharacter = (text: string, i: number): boolean => (text.codePointAt(i - 1) ?? 0) > 0xffff
