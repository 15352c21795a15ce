// Splits DER into its items, one level at a time. Rejected: asn1js, which accepts all of BER, and would make the bundle
// of the client a quarter larger.

export interface DerItem {
  /** Tag, length and content. */
  readonly bytes: Buffer
  readonly content: Buffer
}

/** @throws Error for a tag of several bytes, and for a length that is cut off, indefinite or not in its shortest form */
export function derItems(bytes: Buffer): DerItem[] {
  const items: DerItem[] = []
  for (let at = 0; at < bytes.length;) {
    const first = bytes.readUInt8(at + 1)
    const lengthBytes = first < 0x80 ? 0 : first - 0x80
    const length = first < 0x80 ? first : bytes.readUIntBE(at + 2, lengthBytes)
    const start = at + 2 + lengthBytes
    const isShortest = first < 0x80 || (length >= 0x80 && bytes[at + 2] !== 0)
    if ((bytes[at]! & 0x1f) === 0x1f || !isShortest || start + length > bytes.length) throw new Error('not DER')
    items.push({ bytes: bytes.subarray(at, start + length), content: bytes.subarray(start, start + length) })
    at = start + length
  }
  return items
}
