// Conversions of thrown values, which can be of any type.

/** Returns the message of an error, or the text of any other value. */
export function errorText(thrown: unknown): string {
  if (!(thrown instanceof Error)) return String(thrown)
  // `await using` wraps a disposal that fails after another error, with a message that names neither of the two.
  return thrown.name === 'SuppressedError' && 'error' in thrown ? errorText(thrown.error) : thrown.message
}

export const asError = (thrown: unknown): Error => (thrown instanceof Error ? thrown : new Error(String(thrown)))

/** Returns the code of an error of the system or of Node.js, such as `ENOENT`. */
export const errorCode = (thrown: unknown): string | undefined => (thrown as NodeJS.ErrnoException | undefined)?.code
