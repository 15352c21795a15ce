// Decides whether another member's release of quorate is too old to run beside this one.

import { BUILD, isLowerVersion, isVersion } from '../../base/index.ts'

/** Oldest release that may run beside this one. Each release raises it (docs/internals/releasing.md). */
export const OLDEST_PEER_RELEASE = '0.12.0'

/** Cause and remedy of the refusal. The older member logs this text too, so it says neither "this" nor "that". */
export const OLDER_RELEASE_TEXT =
  `quorate ${BUILD.version} needs ${OLDEST_PEER_RELEASE} or later on all members: ` +
  `stop the older members, and start them with ${BUILD.version}`

/**
 * Releases before 0.12.0 do not name themselves, so their `release` is empty. Any other text that is no version passes:
 * an unbundled build names its release `unknown`.
 */
export const isOlderRelease = (release: string): boolean =>
  release === '' || (isVersion(release) && isLowerVersion(release, OLDEST_PEER_RELEASE))
