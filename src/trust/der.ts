// Reads DER, one item at a time, like Go's cryptobyte: bytes after the last item that is asked for are ignored.
// Rejected: asn1js, which accepts all of BER, stops at 10,000 items, and would make the client a quarter larger.

/** Thrown for invalid DER. Bad input causes no other error here, so any other one is a bug. */
export class MalformedDer extends Error {
  override readonly name = 'MalformedDer'
}

export const Tag = {
  boolean: 0x01,
  integer: 0x02,
  bits: 0x03,
  octets: 0x04,
  null: 0x05,
  oid: 0x06,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
} as const

/**
 * Tags of the context-specific field `[n]`: primitive (`primitiveContextTag`), and constructed
 * (`constructedContextTag`).
 */
export const primitiveContextTag = (n: number): number => 0x80 + n
export const constructedContextTag = (n: number): number => 0xa0 + n

export interface DerItem {
  readonly tag: number
  /** Tag, length and content. */
  readonly bytes: Buffer
  readonly content: Buffer
}

/** Every method throws MalformedDer if the next item is missing, has another tag, or is not in its shortest form. */
export class DerReader {
  readonly #bytes: Buffer
  #at = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  get isDone(): boolean {
    return this.#at === this.#bytes.length
  }

  has(tag: number): boolean {
    return this.#bytes[this.#at] === tag
  }

  /** Reads the next item. If `wanted` is given, the item must have that tag. */
  item(wanted?: number): DerItem {
    const [bytes, at] = [this.#bytes, this.#at]
    const [tag, first] = [bytes[at], bytes[at + 1]]
    requireValidDer(tag !== undefined && first !== undefined, 'an item is missing')
    requireValidDer((tag & 0x1f) !== 0x1f && tag === (wanted ?? tag), 'unexpected tag')
    let [start, length] = [at + 2, first]
    if (first >= 0x80) {
      const count = first - 0x80
      requireValidDer(count >= 1 && count <= 4 && start + count <= bytes.length, 'invalid length')
      length = bytes.readUIntBE(start, count)
      requireValidDer(length >= 0x80 && bytes[start] !== 0, 'padded length')
      start += count
    }
    requireValidDer(start + length <= bytes.length, 'an item is cut off')
    this.#at = start + length
    return { tag, bytes: bytes.subarray(at, this.#at), content: bytes.subarray(start, this.#at) }
  }

  /** Returns a reader of the items inside the next one. */
  enter(tag: number = Tag.sequence): DerReader {
    return new DerReader(this.item(tag).content)
  }

  maybeEnter(tag: number): DerReader | undefined {
    return this.has(tag) ? this.enter(tag) : undefined
  }

  /** Calls `read`, which must take an item, until none is left. */
  all<T>(read: (reader: DerReader) => T): T[] {
    const values: T[] = []
    while (!this.isDone) values.push(read(this))
    return values
  }

  /** Reads `BOOLEAN DEFAULT FALSE`. */
  flag(): boolean {
    if (!this.has(Tag.boolean)) return false
    const { content } = this.item()
    requireValidDer(content.length === 1 && (content[0] === 0 || content[0] === 0xff), 'invalid boolean')
    return content[0] !== 0
  }

  integer(tag: number = Tag.integer): bigint {
    const { content } = this.item(tag)
    requireValidDer(content.length > 0, 'empty integer')
    // DER demands the shortest form: if the first nine bits are equal, the first byte is redundant.
    requireValidDer(content.length === 1 || ![0, -1].includes(content.readInt16BE() >> 7), 'padded integer')
    return signedInteger(content)
  }

  /** Reads an integer that fits into Go's `int`. */
  int64(tag: number = Tag.integer): number {
    const value = this.integer(tag)
    requireValidDer(value === BigInt.asIntN(64, value), 'integer too large')
    return Number(value)
  }

  /** Returns the bytes of a bit string, and how many bits of the last one are padding. */
  bits(): { readonly bytes: Buffer; readonly unused: number } {
    const { content } = this.item(Tag.bits)
    const [unused = 8, bytes] = [content[0], content.subarray(1)]
    requireValidDer(unused < 8 && ((bytes.at(-1) ?? 0xff) & ((1 << unused) - 1)) === 0, 'invalid bit string')
    return { bytes, unused }
  }

  /** Returns an object identifier in dotted form. Go limits its numbers to 31 bits, except in policies. */
  oid(bitsMax = 31n): string {
    const { content } = this.item(Tag.oid)
    requireValidDer((content.at(-1) ?? 0x80) < 0x80, 'an identifier is cut off')
    const numbers: bigint[] = []
    let value = 0n
    for (const byte of content) {
      requireValidDer(value !== 0n || byte !== 0x80, 'padded identifier')
      value = (value << 7n) | BigInt(byte & 0x7f)
      requireValidDer(value >> bitsMax === 0n, 'identifier too large')
      if (byte >= 0x80) continue
      numbers.push(value)
      value = 0n
    }
    const [both = 0n, ...rest] = numbers
    const first = both < 80n ? both / 40n : 2n
    return [first, both - 40n * first, ...rest].join('.')
  }
}

/** Decodes two's complement. */
export const signedInteger = (content: Buffer): bigint =>
  BigInt.asIntN(8 * content.length, BigInt(`0x0${content.toString('hex')}`))

export function requireValidDer(condition: boolean, problem: string): asserts condition {
  if (!condition) throw new MalformedDer(problem)
}
