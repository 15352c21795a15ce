// Test support: a source that records how it is used.

import type { MessageSink, MessageSource, Status } from '#src/env/index.js'

export class ProbeSource implements MessageSource {
  readonly sizeBytes: number
  pulledBytes = 0
  closeCount = 0
  /** While true, pulls are answered only by `answer` or `fail`. */
  isSlow = false
  /** Returns the size of the next answer. */
  nextBytes = (): number => 128 * 1024
  readonly #bytes: Uint8Array
  #sink: MessageSink | undefined

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
    this.sizeBytes = bytes.length
  }

  get isPulling(): boolean {
    return this.#sink !== undefined
  }

  pull(sink: MessageSink): void {
    if (this.isPulling || this.closeCount > 0 || this.pulledBytes === this.sizeBytes) throw new Error('forbidden pull')
    this.#sink = sink
    if (!this.isSlow) this.answer()
  }

  /** Answers the open pull, if there is one. */
  answer(): void {
    const sink = this.#take()
    if (sink === undefined) return
    const piece = this.#bytes.subarray(this.pulledBytes, this.pulledBytes + this.nextBytes())
    this.pulledBytes += piece.length
    const half = piece.length >>> 1
    sink.onPieces(piece.length === 0 ? [] : [piece.subarray(0, half), piece.subarray(half)])
  }

  fail(status: Status): void {
    this.#take()!.onFailure(status)
  }

  close(): void {
    this.closeCount++
  }

  #take(): MessageSink | undefined {
    const sink = this.#sink
    this.#sink = undefined
    return sink
  }
}
