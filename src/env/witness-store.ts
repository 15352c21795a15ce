// The store of the witness: small objects that are changed by conditional writes (docs/internals/witness-protocol.md).

export interface StoredObject {
  /** Owned. */
  readonly bytes: Uint8Array
  /** Names this content, as an ETag does. Opaque. */
  readonly tag: string
  /** Time since the last write, by the store's own clock, in whole seconds at best. 0 if the store does not say. */
  readonly ageMs: number
}

/** The store has refused a request because of its rate. The request has had no effect. */
export class RateLimited extends Error {
  override readonly name = 'RateLimited'
}

/**
 * A call never repeats a request that may have taken effect. It rejects with a message that names the cause to an
 * operator, and soon after `signal` aborts. A `swap` that rejects may still take effect, also much later.
 */
export interface WitnessStore {
  /** The location without secrets, for messages. */
  readonly url: string
  /** Resolves to undefined if the object does not exist. `name` is relative to the location. */
  read(name: string, signal: AbortSignal): Promise<StoredObject | undefined>
  /**
   * Writes `bytes` if the object still has `tag`; with an undefined `tag`, if it does not exist. Resolves to false if
   * the store refuses the condition.
   */
  swap(name: string, tag: string | undefined, bytes: Uint8Array, signal: AbortSignal): Promise<boolean>
}
