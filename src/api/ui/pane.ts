// A part of the page that is read on demand, and shows only the result of its latest read.

import { problemText } from './gateway.js'

export class Pane<T> {
  readonly #show: (result: T | undefined, note: string) => void
  #reading = new AbortController()

  /** `show` gets a result, or a note that says why there is none. */
  constructor(show: (result: T | undefined, note: string) => void) {
    this.#show = show
  }

  /** Aborts the previous read, and shows `note` until `read` has a result. */
  load(read: (signal: AbortSignal) => Promise<T>, note = 'Reading…'): void {
    this.clear(note)
    const { signal } = this.#reading
    read(signal).then(
      (result) => signal.aborted || this.#show(result, ''),
      (error: unknown) => signal.aborted || this.#show(undefined, problemText(error)),
    )
  }

  clear(note = ''): void {
    this.#reading.abort()
    this.#reading = new AbortController()
    this.#show(undefined, note)
  }
}
