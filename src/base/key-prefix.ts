// Key prefixes. A *level* of a key is a prefix that ends with a slash, like a directory. A leading slash alone is not a
// level.
//
//   /registry/pods/a    has the levels /registry/ and /registry/pods/

import { type Key, bytesOfKey, keyOf } from './bytes.ts'

/** End of a range without an upper bound. It sorts after every key, since a key's characters are at most 0xff. */
export const OPEN_END = '\u0100' as Key

/** Length of the longest prefix that counts as a level. */
export const PREFIX_LEVEL_BYTES_MAX = 1024

/** Returns the first key after all keys with `prefix`, or `OPEN_END`. */
export function prefixEnd(prefix: Key): Key {
  let last = prefix.length - 1
  while (last >= 0 && prefix.charCodeAt(last) === 0xff) last--
  return last < 0 ? OPEN_END : ((prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1)) as Key)
}

/** Like `prefixEnd`, as the `range_end` of a request. */
export function prefixEndBytes(prefix: Uint8Array): Uint8Array {
  const end = prefixEnd(keyOf(prefix))
  return end === OPEN_END ? Uint8Array.of(0) : bytesOfKey(end)
}

/** Returns the length of the first level of `key` that is longer than `length`; 0 if there is none. */
export function nextLevelLength(key: Key, length: number): number {
  const end = key.indexOf('/', Math.max(1, length)) + 1
  return end > PREFIX_LEVEL_BYTES_MAX ? 0 : end
}

/** Returns the longest prefix of `key` with at most `depth` levels. */
export function prefixAtDepth(key: Key, depth: number): Key {
  let length = 0
  for (let level = 0; level < depth; level++) length = nextLevelLength(key, length) || length
  return key.slice(0, length) as Key
}
