// Assembles the events of a watch on all keys into complete revisions.
//
// Every revision changes at least one key, so consecutive events have consecutive revisions, and a missing one was
// lost. Events that a new watch repeats are skipped. Every watch repeats the newest revision, whose checksum is
// compared to detect another history.

import { crc32c } from '@node-rs/crc32'
import { mvccpb, modRevisionOf } from '../../proto/index.ts'

const DELETE = 1

/** One change of one key. */
export interface KeyChange {
  readonly main: number
  readonly sub: number
  readonly isDelete: boolean
  /** Encoded mvccpb.KeyValue; a view into the event's bytes. */
  readonly keyValue: Uint8Array
}

export type RevisionJoinResult = 'ok' | 'gap' | 'other-history'

export class RevisionJoiner {
  /** Newest revision of which all events have arrived. */
  complete: number
  /** Checksum of the events of `complete`; undefined if they were never seen. */
  digest: number | undefined
  /** Events of the next revision that have arrived so far. */
  #open: KeyChange[] = []
  #openDigest = 0
  /** Checksum of the events of revision `complete` as a new watch sent them again, to compare with `digest`. */
  #again: number | undefined

  constructor(complete: number, digest?: number) {
    this.complete = complete
    this.digest = digest
  }

  /** Prepares for another watch, which repeats the incomplete revision and perhaps earlier ones. */
  restart(): void {
    this.#open = []
    this.#openDigest = 0
    this.#again = undefined
  }

  /**
   * Takes the events of one response and passes the changes of each completed revision to `done`. With `fragment` set,
   * more events of the last revision follow. After any result other than `ok`, the changes from there on have not been
   * passed on, and the watch has to end.
   * @throws MalformedMessage
   */
  take(
    events: readonly Uint8Array[],
    fragment: boolean,
    done?: (changes: readonly KeyChange[]) => void,
  ): RevisionJoinResult {
    for (const bytes of events) {
      const { type, kv } = mvccpb.EventCodec.decode(bytes)
      const keyValue = kv ?? bytes.subarray(0, 0)
      const main = modRevisionOf(keyValue)
      if (main < this.complete) continue
      if (main === this.complete) {
        this.#again = crc32c(bytes, this.#again ?? 0)
        continue
      }
      if (this.#isOther()) return 'other-history'
      if (main !== this.#open[0]?.main) {
        this.#close(done)
        if (main !== this.complete + 1) return 'gap'
      }
      this.#open.push({ main, sub: this.#open.length, isDelete: type === DELETE, keyValue })
      this.#openDigest = crc32c(bytes, this.#openDigest)
    }
    if (fragment) return 'ok'
    if (this.#isOther()) return 'other-history'
    this.#close(done)
    return 'ok'
  }

  #isOther(): boolean {
    const again = this.#again
    this.#again = undefined
    if (again === undefined) return false
    this.digest ??= again
    return again !== this.digest
  }

  #close(done: ((changes: readonly KeyChange[]) => void) | undefined): void {
    const [first] = this.#open
    if (first === undefined) return
    this.complete = first.main
    this.digest = this.#openDigest
    done?.(this.#open)
    this.#open = []
    this.#openDigest = 0
  }
}
