// Result of a parser: a value, or the text of the error.

export type ParseResult<T> = { readonly ok: true; readonly value: T } | { readonly ok: false; readonly error: string }

export const parseSuccess = <T>(value: T): ParseResult<T> => ({ ok: true, value })
export const parseFailure = (error: string): { readonly ok: false; readonly error: string } => ({ ok: false, error })
