// The value of one revision, and its difference from another. Secrets are in the page only while the user asks for
// them.

import { element, setText } from './dom.js'
import { countText } from './words.js'

/** Characters of a value that are shown. */
const TEXT_SHOWN = 256 * 1024
/** Lines of a difference that are shown, and characters of each. */
const [LINES_SHOWN, LINE_SHOWN] = [2000, 4096]
const TAGS: Readonly<Record<string, string>> = { '+': 'ins', '-': 'del' }

export interface Comparison {
  /** The other value; empty for a deletion. */
  readonly value: string
  /** Control that names the other revision. */
  readonly choice: HTMLElement
}

/** Renders a key's value, and its diff against `other` if that is given. `value` is undefined for a deletion. */
export async function renderKeyValue(key: string, value: string | undefined, other?: Comparison): Promise<HTMLElement> {
  const { toReadableValue, diffLines } = await import('./readable.js')
  const [now, before] = await Promise.all([toReadableValue(key, value ?? ''), toReadableValue(key, other?.value ?? '')])
  // `tabIndex` makes the text boxes focusable, so that the keyboard can scroll them.
  const pre = (id: string): HTMLElement => Object.assign(element('pre'), { id, tabIndex: 0 })
  const [diff, text, cut] = [pre('diff'), pre('value'), element('p', 'note')]
  const reveal = Object.assign(element('button'), { id: 'reveal' })
  let form: 'masked' | 'open' = 'masked'
  const show = async (): Promise<void> => {
    const lines = other === undefined ? [] : await diffLines(before[form], now[form])
    const same =
      other?.value === (value ?? '') ? 'The values are equal.' : 'The values differ only in what is not shown.'
    diff.replaceChildren(...(lines.length === 0 ? [element('span', 'gap', same)] : linesOf(lines)))
    setText(text, now[form].slice(0, TEXT_SHOWN))
    setText(cut, now[form].length > TEXT_SHOWN ? 'Only the start is shown. All of it: quorate get' : '')
    setText(reveal, form === 'masked' ? 'Show secret data' : 'Hide secret data')
  }
  reveal.addEventListener('click', () => {
    form = form === 'masked' ? 'open' : 'masked'
    void show()
  })
  await show()
  const heading = (title: string, ...controls: HTMLElement[]): HTMLElement =>
    element('div', 'heading', element('h4', '', title), ...controls)
  const parts = [
    ...([now, before].some(({ masked, open }) => masked !== open) ? [reveal] : []),
    ...(other === undefined ? [] : [heading('Changes', other.choice), diff]),
    ...(value === undefined ? [] : [heading('Value'), text, cut]),
  ]
  return Object.assign(element('div', '', ...parts), { id: 'key-content' })
}

function linesOf(lines: readonly string[]): HTMLElement[] {
  const shown: HTMLElement[] = []
  for (const line of lines.slice(0, LINES_SHOWN)) {
    const [sign, rest] = [line.charAt(0), line.slice(1)]
    // Truncate each line, so that one very long line does not push the others out of view.
    const text = `${sign} ${rest.length > LINE_SHOWN ? `${rest.slice(0, LINE_SHOWN)}… (cut)` : rest}`
    shown.push(sign === '@' ? element('span', 'gap', line) : element(TAGS[sign] ?? 'span', '', text))
  }
  const left = lines.length - shown.length
  return left === 0 ? shown : [...shown, element('span', 'gap', `${countText(left)} more lines: quorate history`)]
}
