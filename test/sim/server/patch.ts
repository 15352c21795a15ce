import { syncBuiltinESMExports } from 'node:module'

/** Replaces a method until the returned function is called. */
export function patch<T extends object, Name extends keyof T>(
  owner: T,
  name: Name,
  wrap: (original: T[Name]) => T[Name],
): () => void {
  const original = owner[name]
  owner[name] = wrap(original)
  syncBuiltinESMExports()
  return () => {
    owner[name] = original
    syncBuiltinESMExports()
  }
}
