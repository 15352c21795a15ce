// Result of a parser: a value, or the text of the error.

export type Parsed<T> = { readonly ok: true; readonly value: T } | { readonly ok: false; readonly error: string }

export const parsed = <T>(value: T): Parsed<T> => ({ ok: true, value })
export const failed = (error: string): { readonly ok: false; readonly error: string } => ({ ok: false, error })
