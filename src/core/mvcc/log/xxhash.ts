// XXH32 with the seed 0, after its specification (github.com/Cyan4973/xxHash, doc/xxhash_spec.md). It checks single
// values: a call of the native CRC-32C costs more than hashing a kilobyte here. Nothing stores these checksums.

const PRIME_1 = 0x9e3779b1 | 0
const PRIME_2 = 0x85ebca77 | 0
const PRIME_3 = 0xc2b2ae3d | 0
const PRIME_4 = 0x27d4eb2f
const PRIME_5 = 0x165667b1
const STRIPE_BYTES = 16

const rotate = (word: number, bits: number): number => (word << bits) | (word >>> (32 - bits))

/** Returns the hash of `view[start, end)`, as a signed 32-bit number. */
export function xxHash32(view: DataView, start: number, end: number): number {
  let at = start
  let hash = PRIME_5
  if (end - start >= STRIPE_BYTES) {
    let a = (PRIME_1 + PRIME_2) | 0
    let b = PRIME_2
    let c = 0
    let d = -PRIME_1 | 0
    // Written out: until V8 has optimised this loop, calls would take most of its time.
    for (; at + STRIPE_BYTES <= end; at += STRIPE_BYTES) {
      a = (a + Math.imul(view.getInt32(at, true), PRIME_2)) | 0
      b = (b + Math.imul(view.getInt32(at + 4, true), PRIME_2)) | 0
      c = (c + Math.imul(view.getInt32(at + 8, true), PRIME_2)) | 0
      d = (d + Math.imul(view.getInt32(at + 12, true), PRIME_2)) | 0
      a = Math.imul((a << 13) | (a >>> 19), PRIME_1)
      b = Math.imul((b << 13) | (b >>> 19), PRIME_1)
      c = Math.imul((c << 13) | (c >>> 19), PRIME_1)
      d = Math.imul((d << 13) | (d >>> 19), PRIME_1)
    }
    hash = (rotate(a, 1) + rotate(b, 7) + rotate(c, 12) + rotate(d, 18)) | 0
  }
  hash = (hash + end - start) | 0
  for (; at + 4 <= end; at += 4)
    hash = Math.imul(rotate((hash + Math.imul(view.getInt32(at, true), PRIME_3)) | 0, 17), PRIME_4)
  for (; at < end; at++) hash = Math.imul(rotate((hash + Math.imul(view.getUint8(at), PRIME_5)) | 0, 11), PRIME_1)
  hash = Math.imul(hash ^ (hash >>> 15), PRIME_2)
  hash = Math.imul(hash ^ (hash >>> 13), PRIME_3)
  return hash ^ (hash >>> 16)
}

export const dataViewOf = (bytes: Uint8Array): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
