// Varints: 7 bits per byte, lowest first, the high bit set on all bytes but the last. For safe integers from 0 on.

const TWO_32 = 2 ** 32

export const varintSize = (value: number): number => {
  if (value < 0x80) return 1
  if (value < 0x4000) return 2
  if (value < 0x200000) return 3
  if (value < 0x10000000) return 4
  let size = 5
  for (let rest = value / 2 ** 35; rest >= 1; rest /= 128) size++
  return size
}

/** Writes `value` at `pos`, and returns the position after its last byte. */
export const putVarint = (target: Uint8Array, pos: number, value: number): number => {
  while (value >= TWO_32) {
    target[pos++] = (value & 127) | 128
    value = Math.floor(value / 128)
  }
  while (value > 127) {
    target[pos++] = (value & 127) | 128
    value >>>= 7
  }
  target[pos++] = value
  return pos
}

/**
 * Reads the varint at `pos`, and returns it with its size. Returns 'short' if it continues at `end`, and undefined if it
 * takes more than `bytesMax` bytes. A value beyond a safe integer is rounded.
 */
export function readVarint(
  bytes: Uint8Array,
  pos: number,
  end: number,
  bytesMax: number,
): { readonly value: number; readonly bytes: number } | 'short' | undefined {
  for (let i = 0, value = 0, factor = 1; i < bytesMax; i++, factor *= 128) {
    if (pos + i >= end) return 'short'
    const byte = bytes[pos + i]!
    value += (byte & 127) * factor
    if (byte < 128) return { value, bytes: i + 1 }
  }
  return undefined
}
