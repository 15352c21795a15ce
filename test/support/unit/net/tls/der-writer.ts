// Test support: encodes DER, for certificates and revocation lists that openssl would not write, or only slowly.

export function der(tag: number, ...parts: readonly (Uint8Array | string)[]): Buffer {
  const content = Buffer.concat(parts.map((part) => (typeof part === 'string' ? Buffer.from(part, 'latin1') : part)))
  const digits = bytesOf(content.length)
  const length = content.length < 0x80 ? [content.length] : [0x80 + digits.length, ...digits]
  return Buffer.concat([Buffer.from([tag, ...length]), content])
}

function bytesOf(value: number): number[] {
  return value < 256 ? [value] : [...bytesOf(Math.floor(value / 256)), value % 256]
}

export const sequence = (...parts: readonly Uint8Array[]): Buffer => der(0x30, ...parts)

/** Encodes a number from -128 on. */
export function integer(value: number): Buffer {
  const digits = value < 0 ? [256 + value] : bytesOf(value)
  return der(0x02, Buffer.from(value >= 0 && digits[0]! >= 0x80 ? [0, ...digits] : digits))
}

export function oid(dotted: string): Buffer {
  const [first = 0, second = 0, ...rest] = dotted.split('.').map(Number)
  const base128 = (value: number, more = 0): number[] => [
    ...(value < 128 ? [] : base128(value >> 7, 0x80)),
    (value & 0x7f) | more,
  ]
  return der(0x06, Buffer.from([40 * first + second, ...rest].flatMap((value) => base128(value))))
}

/** Returns a revocation list with a signature that is not valid, which etcd does not check. */
export function revocationList(serials: readonly number[]): Buffer {
  const [algorithm, time] = [sequence(oid('1.2.840.10045.4.3.2')), der(0x17, '260101000000Z')]
  const entries = Buffer.concat(serials.map((serial) => sequence(integer(serial), time)))
  return sequence(sequence(integer(1), algorithm, sequence(), time, sequence(entries)), algorithm, der(0x03, '\0'))
}
