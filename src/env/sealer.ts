// Authenticated encryption as the storage uses it; encryption/ implements it.

export interface Sealer {
  /**
   * Encrypts `plain` (borrowed). `context` says where it is stored, and is needed to decrypt it. The result is owned.
   */
  seal(plain: Uint8Array, context: Uint8Array): Uint8Array
  /**
   * Decrypts a message into owned bytes. Returns undefined when it is corrupt or belongs to another context.
   * @throws KeyRefused with `path` when its key is unknown
   */
  open(sealed: Uint8Array, context: Uint8Array, path: string): Uint8Array | undefined
  /** Reports whether `sealed` was encrypted with a key other than the current one. Absent where keys never change. */
  isStale?(sealed: Uint8Array): boolean
  /** Records that no row of the store in `directory` needs a key older than the one that encrypted `mark`. */
  noteStore?(directory: string, mark: Uint8Array): void
}

/** A key is missing or wrong. This is never corruption: nothing may be repaired or replaced because of it. */
export class KeyRefused extends Error {
  override readonly name = 'KeyRefused'
}

/** First bytes of a sealed message. No protobuf message and no JSON text begins with them. */
export const SEALED_MAGIC = Uint8Array.of(0x00, 0x51, 0x45, 0x01)

export const isSealed = (bytes: Uint8Array): boolean => SEALED_MAGIC.every((byte, i) => bytes[i] === byte)

export const missingKeyringError = (path: string): KeyRefused =>
  new KeyRefused(`${path} is encrypted, but its member has no keyring`)

/**
 * Returns the sealer for the encrypted data at `path`.
 * @throws KeyRefused without one
 */
export const sealerFor = (path: string, sealer: Sealer | undefined): Sealer => {
  if (sealer === undefined) throw missingKeyringError(path)
  return sealer
}
