// An LRU cache of objects parsed from PEM. OpenSSL needs up to a millisecond for each certificate or key, and a member
// that is down is dialed many times a second. Entries are keyed by content, so a replaced file takes effect at the next
// connection.

import { createHash } from 'node:crypto'

/** Size of the cache. A process has only a few sets of TLS files: for peers, clients and backups. */
const ENTRIES_MAX = 4

export class PemParseCache<T> {
  /** Cached values by the hash of their inputs, least recently used first. */
  readonly #byDigest = new Map<string, T>()

  /** Returns the cached result, or calls `parse`. `inputs` must include everything that the result depends on. */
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
