// Refuses an arriving snapshot before it fills the disk. Its size is unknown until its end, so each chunk is checked.

import { type Clock, DISK_USES } from '../../env/index.ts'

/**
 * After a refusal, further snapshots are refused for this long, unless space is freed. Then one is tried again, since
 * the leader's data may have shrunk.
 */
const RETRY_MS = 30_000

/**
 * Checks the space for a chunk, and for the rows before it that are not written yet.
 * @throws Error
 */
export type CheckChunkSpace = (chunkBytes: number, waitingBytes: number) => Promise<void>

/** Returns the space that a snapshot may take. An estimate will do if it is at least `enoughBytes`. */
type SpareBytes = (enoughBytes?: number) => Promise<number>

export class SnapshotSpace {
  readonly #clock: Clock
  readonly #path: string
  readonly #spareBytes: SpareBytes
  /** The last refusal, with the space that was available when that transfer began. */
  #refused: { readonly error: Error; readonly spareBytes: number; readonly atMs: number } | undefined

  constructor(clock: Clock, path: string, spareBytes: SpareBytes) {
    this.#clock = clock
    this.#path = path
    this.#spareBytes = spareBytes
  }

  /**
   * Begins a transfer.
   * @throws Error if one was refused within `RETRY_MS`, and the space has grown by at most a tenth since
   */
  async begin(): Promise<CheckChunkSpace> {
    const spareBytes = await this.#spareBytes()
    const last = this.#refused
    const isRecent = last !== undefined && this.#clock.monotonicMs() - last.atMs < RETRY_MS
    if (isRecent && spareBytes <= 1.1 * last.spareBytes) throw last.error
    let receivedBytes = 0
    return async (chunkBytes, waitingBytes) => {
      receivedBytes += chunkBytes
      const neededBytes = DISK_USES.snapshot.growth * (chunkBytes + waitingBytes)
      if (neededBytes <= (await this.#spareBytes(neededBytes))) return
      const sizes = `${this.#path} has ${spareBytes} bytes for it, and it has more than ${receivedBytes} bytes`
      const error = new Error(`not enough disk space for the snapshot: ${sizes}`)
      this.#refused = { error, spareBytes, atMs: this.#clock.monotonicMs() }
      throw error
    }
  }
}
