// Decides whether another member's release of quorate is too old to run beside this one.

import { BUILD, isLowerVersion, isVersion } from '../../base/index.ts'
import type { quoratepeer } from '../../proto/index.ts'

/** Oldest release that may run beside this one. Each release raises it (docs/internals/releasing.md). */
export const OLDEST_PEER_RELEASE = '0.11.0'

/**
 * `Hello.max_frame_bytes` of 0.11.0, which does not name its release. 0.10.0 sends the same, and speaks the same
 * protocol. Earlier releases send 16 MiB, or twice their `--max-request-bytes`.
 */
const UNNAMED_FRAME_BYTES = 255 * 1024 * 1024

/** Cause and remedy of the refusal. The older member logs this text too, so it says neither "this" nor "that". */
export const OLDER_RELEASE_TEXT =
  `quorate ${BUILD.version} needs ${OLDEST_PEER_RELEASE} or later on all members: ` +
  `stop the older members, and start them with ${BUILD.version}`

/** False for a text that is no version: an unbundled build names its release `unknown`. */
export const isOlderRelease = (release: string): boolean =>
  isVersion(release) && isLowerVersion(release, OLDEST_PEER_RELEASE)

export const isFromOlderRelease = ({ release, maxFrameBytes }: quoratepeer.Hello): boolean =>
  release === '' ? maxFrameBytes !== UNNAMED_FRAME_BYTES : isOlderRelease(release)
