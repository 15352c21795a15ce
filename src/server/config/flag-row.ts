// Types and helpers for defining a flag: one row of the table in flag-table.ts.

import type { ListenUrl } from './urls.ts'

/** Effect of a flag on the server. */
export type FlagEffect =
  /** The flag works. `limit` describes any restriction for the documentation, and is usually empty. */
  | { readonly state: 'works'; readonly limit: string }
  /** Accepted and checked, but without effect; `reason` tells the operator why. */
  | { readonly state: 'inert'; readonly reason: string }

/** Kinds of flags, with the type of the parsed value. */
export interface FlagValueByKind {
  readonly bool: boolean
  readonly string: string
  /** A size in bytes, with an optional unit. It stays a text here, and is parsed during validation. */
  readonly size: string
  readonly int: number
  readonly int64: number
  readonly uint: number
  readonly uint64: number
  /** Separate from `uint`, because etcd has other error messages for it. */
  readonly uint32: number
  /** Nanoseconds. */
  readonly duration: number
  /** Sorted by text. */
  readonly urls: readonly ListenUrl[]
  /** CORS origins: sorted URLs, or a single `*`. */
  readonly origins: readonly string[]
  /** A comma-separated list, sorted and without duplicates. */
  readonly set: readonly string[]
  /** A comma-separated list as given, with its order and any duplicates. */
  readonly list: readonly string[]
  readonly choice: string
  /** Comma-separated choices; repetitions of the flag accumulate. */
  readonly choices: string
  /** Settings by gate name; repetitions of the flag accumulate. */
  readonly gates: ReadonlyMap<string, boolean>
  /** Accepts any value or none, like a boolean, and has no effect. */
  readonly ignored: undefined
}
export type FlagKind = keyof FlagValueByKind

/** Replacement of a deprecated flag. */
type Successor = { readonly flag: string } | { readonly gate: string }

export interface FlagRow<K extends FlagKind = FlagKind> {
  readonly kind: K
  /** Default value as it would be written on the command line, and as `-h` shows it; may be empty. */
  readonly initial: string
  readonly effect: FlagEffect
  /** One sentence for `-h` and for the documentation. */
  readonly help: string
  /** Key in the configuration file, with dots if it is nested; undefined for the flag's name, null for no key. */
  readonly fileKey: string | null | undefined
  readonly choices: readonly string[] | undefined
  readonly successor: Successor | undefined
}

export const WORKS: FlagEffect = { state: 'works', limit: '' }
export const worksWithLimit = (limit: string): FlagEffect => ({ state: 'works', limit })
export const noEffect = (reason: string): FlagEffect => ({ state: 'inert', reason })

export interface FlagRowOptions {
  readonly fileKey?: string | null
  readonly choices?: readonly string[]
  readonly successor?: Successor
}

export const row = <K extends FlagKind>(
  kind: K,
  initial: string,
  effect: FlagEffect,
  help: string,
  { fileKey, choices, successor }: FlagRowOptions = {},
): FlagRow<K> => ({ kind, initial, effect, help, fileKey, choices, successor })
