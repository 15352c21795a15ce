// Keeps what was lately parsed from PEM texts. OpenSSL needs up to a millisecond for each certificate or key, and a
// member that is down is dialled many times a second. Entries are found by content, so a replaced file takes effect at
// the next connection.

import { createHash } from 'node:crypto'

/** Beyond: the least recently used one is dropped. A process has few sets of files: for peers, clients and backups. */
const ENTRIES_MAX = 4

export class ParsedLately<T> {
  /** The most recently used last. */
  readonly #byDigest = new Map<string, T>()

  /** `inputs` must be all that the result of `parse` depends on. */
  get(inputs: readonly (string | Uint8Array | undefined)[], parse: () => T): T {
    const hash = createHash('sha256')
    for (const input of inputs) hash.update(`${input && Buffer.byteLength(input)}:`).update(input ?? '')
    const digest = hash.digest('base64')
    const value = this.#byDigest.get(digest) ?? parse()
    this.#byDigest.delete(digest)
    this.#byDigest.set(digest, value)
    if (this.#byDigest.size > ENTRIES_MAX) this.#byDigest.delete(this.#byDigest.keys().next().value!)
    return value
  }
}
