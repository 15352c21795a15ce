// A part of the page that is read on demand, and shows only the result of its latest read.
//
// A read replaces the pane's elements, and the browser would drop the focus with them. So the pane's root holds the
// focus during a read, and then passes it on.

import { elementById, isShown, setText } from './dom.ts'
import { problemText } from './gateway.ts'
import { clockText } from './words.ts'

export class Pane<T> {
  readonly #root: HTMLElement
  readonly #entry: string
  readonly #show: (result: T | undefined, note: string) => void
  #reading = new AbortController()
  /** ID of the element that had the focus before the read. */
  #focusedId = ''

  /**
   * `entry` selects the element in the root that gets the focus if no other had it. `show` gets a result, or a note that
   * says why there is none.
   */
  constructor(rootId: string, entry: string, show: (result: T | undefined, note: string) => void) {
    this.#root = elementById(rootId)
    this.#entry = entry
    this.#show = show
  }

  /** Aborts the previous read, and shows `note` until `read` has a result. */
  load(read: (signal: AbortSignal) => Promise<T>, note = 'Reading…'): void {
    this.#keepingFocus(() => this.clear(note))
    const { signal } = this.#reading
    const finish = (result: T | undefined, problem: string): void => {
      if (signal.aborted) return
      this.#keepingFocus(() => this.#show(result, problem))
      this.#passFocus()
    }
    read(signal).then(
      (result) => finish(result, ''),
      (error: unknown) => finish(undefined, problemText(error)),
    )
  }

  clear(note = ''): void {
    this.#reading.abort()
    this.#reading = new AbortController()
    this.#show(undefined, note)
  }

  focus(): void {
    this.#focusedId = ''
    this.#root.focus()
    this.#passFocus()
  }

  #keepingFocus(change: () => void): void {
    const focused = this.#root.contains(document.activeElement) ? document.activeElement : null
    change()
    if (focused === null || (focused === document.activeElement && isShown(focused))) return
    this.#focusedId = focused.id
    this.#root.focus()
  }

  #passFocus(): void {
    if (document.activeElement !== this.#root) return
    const targets = [document.getElementById(this.#focusedId), this.#root.querySelector<HTMLElement>(this.#entry)]
    targets.find((target) => target !== null && isShown(target))?.focus()
  }
}

/** Says when the list or the space was read, since neither follows the store. Takes the arguments of a pane's `show`. */
export function showReadTime(result: unknown, note: string): void {
  if (result !== undefined) setText(elementById('read-time'), `As of ${clockText(Date.now())}`)
  else if (note !== '') setText(elementById('read-time'), '')
}
