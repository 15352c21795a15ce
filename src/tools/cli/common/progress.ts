// Shows progress in one line of a terminal; prints nothing elsewhere.

import { EMULATED_TOOL } from './program.ts'

const PERIOD_MS = 200

export class ProgressLine {
  readonly #stream: { readonly isTTY?: boolean; write(text: string): unknown }
  readonly #nowMs: () => number
  #shownMs = -Infinity
  #isOpen = false

  constructor(
    stream: { readonly isTTY?: boolean; write(text: string): unknown } = process.stderr,
    nowMs = () => performance.now(),
  ) {
    this.#stream = stream
    this.#nowMs = nowMs
  }

  /** Shows `what` and the completed fraction (0 to 1), if that is known. Cheap enough for frequent calls. */
  show(what: string, share?: number): void {
    const nowMs = this.#nowMs()
    // Show nothing as etcdctl or etcdutl: scripts parse their output, which is a terminal under `docker exec -t`.
    if (EMULATED_TOOL !== undefined) return
    if (this.#stream.isTTY !== true || (this.#isOpen && nowMs - this.#shownMs < PERIOD_MS)) return
    this.#shownMs = nowMs
    this.#isOpen = true
    this.#stream.write(`\r\x1b[K${what}${share === undefined ? '' : ` ${Math.floor(100 * share)} %`}`)
  }

  /** Clears the line. The next `show` draws it at once. */
  end(): void {
    if (this.#isOpen) this.#stream.write('\r\x1b[K')
    this.#isOpen = false
  }
}
