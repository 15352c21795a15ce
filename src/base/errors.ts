// Conversions of thrown values, which can be of any type.

/** Returns the message of an error, or the text of any other value. */
export const errorText = (thrown: unknown): string => (thrown instanceof Error ? thrown.message : String(thrown))

export const asError = (thrown: unknown): Error => (thrown instanceof Error ? thrown : new Error(String(thrown)))

/** Returns the code of an error of the system or of Node.js, such as `ENOENT`. */
export const errorCode = (thrown: unknown): string | undefined => (thrown as NodeJS.ErrnoException | undefined)?.code
