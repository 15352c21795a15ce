// Cache of tokens with a verified signature.

import type { TokenIdentity } from './api.ts'

/** Capacity of the cache. When it is full, the oldest token is evicted, and verified again at its next use. */
export const CACHED_TOKENS_MAX = 10_000
/** Longer tokens are verified each time: together with `CACHED_TOKENS_MAX` this limits the memory. */
const REMEMBERED_TOKEN_CHARS_MAX = 4_096

interface Remembered {
  readonly identity: TokenIdentity
  readonly endsMs: number
}

export class VerifiedTokenCache {
  readonly #tokens = new Map<string, Remembered>()

  get size(): number {
    return this.#tokens.size
  }

  /** Caches a verified token until `endsMs`, its expiry in wall-clock time. */
  add(token: string, identity: TokenIdentity, endsMs: number): void {
    if (token.length > REMEMBERED_TOKEN_CHARS_MAX) return
    if (this.#tokens.size >= CACHED_TOKENS_MAX && !this.#tokens.has(token)) {
      for (const oldest of this.#tokens.keys()) {
        this.#tokens.delete(oldest)
        break
      }
    }
    this.#tokens.set(token, { identity, endsMs })
  }

  find(token: string, nowMs: number): TokenIdentity | undefined {
    const found = this.#tokens.get(token)
    if (found === undefined) return undefined
    if (nowMs < found.endsMs) return found.identity
    this.#tokens.delete(token)
    return undefined
  }
}
