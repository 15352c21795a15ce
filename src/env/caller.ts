// The identity of a caller, which travels with a request to the place that decides on its permission.

export type Caller =
  /** A client without a user. */
  | { readonly kind: 'anonymous' }
  /** A client with an unknown token. Refused only when the identity matters. */
  | { readonly kind: 'unknown' }
  /** A client whose user was checked when the auth store was at `authRevision`. */
  | { readonly kind: 'user'; readonly name: string; readonly authRevision: number }
  /** A member of the cluster, possibly the local one. It has all permissions. */
  | { readonly kind: 'member' }

export const ANONYMOUS: Caller = { kind: 'anonymous' }
export const UNKNOWN: Caller = { kind: 'unknown' }
export const MEMBER: Caller = { kind: 'member' }
