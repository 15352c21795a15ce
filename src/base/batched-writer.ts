// Writes a stream of small pieces to a file in large writes. Awaiting a write for each piece costs an event-loop
// iteration each, which on a busy machine takes milliseconds.

import { poison } from './poison.ts'

/** Size of one write. A writer holds two batches: one is written while the other is filled. */
export const WRITE_BATCH_BYTES = 1024 * 1024

interface WritableFile {
  /** `bytes` are borrowed until the promise settles. */
  write(bytes: Uint8Array, position: number): Promise<void>
}

/**
 * Writes from the start of the file, front to back, one write at a time. Calls of `add` and `flush` must not overlap.
 */
export class BatchedWriter {
  readonly #file: WritableFile
  #batch: Uint8Array | undefined
  /** Buffer that the last write used. It is filled again once that write has ended. */
  #spare: Uint8Array | undefined
  #filled = 0
  #position = 0
  #writing: Promise<void> = Promise.resolve()

  constructor(file: WritableFile) {
    this.#file = file
  }

  /**
   * Adds bytes, borrowed until the promise settles. Waits only while both batches are full.
   * @throws the error of an earlier write
   */
  async add(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length;) {
      const batch = (this.#batch ??= new Uint8Array(WRITE_BATCH_BYTES))
      const piece = bytes.subarray(at, at + batch.length - this.#filled)
      batch.set(piece, this.#filled)
      this.#filled += piece.length
      at += piece.length
      if (this.#filled === batch.length) await this.#startWrite()
    }
  }

  /**
   * Resolves when all bytes are written; does not sync them.
   * @throws the error of any write
   */
  async flush(): Promise<void> {
    if (this.#filled > 0) await this.#startWrite()
    await this.#writing
  }

  /** Resolves when no write is in progress, so that the file can be closed after a failure. Never rejects. */
  idle(): Promise<void> {
    return this.#writing.catch(() => undefined)
  }

  async #startWrite(): Promise<void> {
    await this.#writing
    const bytes = this.#batch!.subarray(0, this.#filled)
    this.#writing = this.#file.write(bytes, this.#position)
    // A failure is ignored here: `flush` or the next write awaits `#writing`, and throws it.
    void this.#writing.then(
      () => poison?.(bytes),
      () => undefined,
    )
    this.#position += this.#filled
    this.#filled = 0
    ;[this.#batch, this.#spare] = [this.#spare, this.#batch]
  }
}

/** Writes all `chunks`, each borrowed until the next is requested. No write is in progress once the promise settles. */
export const writeBatched = async (file: WritableFile, chunks: AsyncIterable<Uint8Array>): Promise<void> => {
  const writer = new BatchedWriter(file)
  try {
    for await (const chunk of chunks) await writer.add(chunk)
    await writer.flush()
  } finally {
    await writer.idle()
  }
}
