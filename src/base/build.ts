// Identity of this build of quorate, which scripts/bundle/version.mjs stamps into the bundle.

export interface Build {
  /** Version in package.json. */
  readonly version: string
  /** Abbreviated hash, followed by `-dirty` if the sources had uncommitted changes; `unknown` without git. */
  readonly commit: string
}

declare const QUORATE_VERSION: string | undefined
declare const QUORATE_COMMIT: string | undefined

/** Both fields are `unknown` in code that is not bundled, such as unit tests. */
export const BUILD: Build = {
  version: typeof QUORATE_VERSION === 'undefined' ? 'unknown' : QUORATE_VERSION,
  commit: typeof QUORATE_COMMIT === 'undefined' ? 'unknown' : QUORATE_COMMIT,
}
