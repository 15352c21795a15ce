// The newest revisions, which are not packed into chunks yet.

import { invariant, poison } from '../../../base/index.ts'
import { compareRevisions } from '../revision-key.ts'
import { CHUNK_BYTES } from './chunk.ts'

export class TailRevision {
  readonly main: number
  readonly sub: number
  readonly tombstone: boolean
  /** KeyValue in its stored form; valid until the tail is emptied. */
  readonly kv: Uint8Array

  constructor(main: number, sub: number, tombstone: boolean, kv: Uint8Array) {
    this.main = main
    this.sub = sub
    this.tombstone = tombstone
    this.kv = kv
  }
}

export class RevisionLogTail {
  #revisions: TailRevision[] = []
  #bytes = 0
  /** Holds the KeyValues from `allocate`. The tail is packed before it outgrows one chunk. */
  readonly #memory = Buffer.allocUnsafeSlow(CHUNK_BYTES)

  get length(): number {
    return this.#revisions.length
  }

  /** Total size of the KeyValues. */
  get bytes(): number {
    return this.#bytes
  }

  get revisions(): readonly TailRevision[] {
    return this.#revisions
  }

  get first(): TailRevision | undefined {
    return this.#revisions[0]
  }

  /** Returns memory for the KeyValue of the next `push`. */
  allocate(sizeBytes: number): Buffer {
    invariant(this.#bytes + sizeBytes <= CHUNK_BYTES, 'the tail fits into one chunk')
    return this.#memory.subarray(this.#bytes, this.#bytes + sizeBytes)
  }

  /** Adds a revision after all others. */
  push(revision: TailRevision): void {
    this.#revisions.push(revision)
    this.#bytes += revision.kv.length
  }

  find(main: number, sub: number): TailRevision | undefined {
    let lo = 0
    let hi = this.#revisions.length
    while (lo < hi) {
      const mid = (lo + hi) >>> 1
      const revision = this.#revisions[mid]!
      if (compareRevisions(revision.main, revision.sub, main, sub) < 0) lo = mid + 1
      else hi = mid
    }
    const found = this.#revisions[lo]
    return found !== undefined && found.main === main && found.sub === sub ? found : undefined
  }

  /** Empties the tail, whose next KeyValues overwrite the present ones. */
  clear(): void {
    poison?.(this.#memory, 0, this.#bytes)
    this.#revisions = []
    this.#bytes = 0
  }
}
