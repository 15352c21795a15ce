// Decodes a large message in parts, without knowing its type.
//
// In protobuf, any run of whole fields is itself a valid message, so the codec can decode one run at a time. If a
// nested message is too large for one part, the decoder "enters" it: each run of its fields is wrapped in the tags of
// the enclosing fields, and then decoded. To learn whether a field is a nested message or plain bytes, the decoder lets
// the codec decode that field with empty content. A "record" is the decoded object of a message.

import { EMPTY_BYTES, invariant, readVarint } from '../../base/index.ts'
import type { Codec } from '../../env/index.ts'

export type Fields = Record<string, unknown>

/** Receives a decoded message part by part, in wire order. It owns the objects that it is given. */
export interface PartReceiver {
  /** Receives more fields of the current record: absent ones have their defaults, and lists continue earlier ones. */
  onFields(fields: Fields): void
  /**
   * Begins a nested message in the field `name`, or a new item if that is a list. `empty` becomes the current record.
   */
  onEnter(name: string, empty: Fields): void
  /** Ends a nested message. Its parent becomes the current record again. */
  onLeave(): void
}

export const PART_BYTES = 64 * 1024
const Wire = { varint: 0, fixed64: 1, delimited: 2, fixed32: 5 } as const

/** A field with a nested message that is being decoded in parts. */
interface EnteredField {
  readonly tag: number
  readonly name: string
  /** Offset in the whole message at which the field ends. */
  readonly end: number
}

export class PartDecoder {
  readonly #codec: Codec<unknown>
  readonly #receiver: PartReceiver
  readonly #levels: EnteredField[] = []
  /** Beginning of a field that is not complete yet, and its position in the whole message. */
  #rest: Uint8Array = EMPTY_BYTES
  #restPos = 0
  /** Full size of the incomplete field in `#rest`; 0 if unknown. */
  #fieldBytes = 0
  /** Position after the last varint that was read. */
  #pos = 0

  constructor(codec: Codec<unknown>, receiver: PartReceiver) {
    this.#codec = codec
    this.#receiver = receiver
  }

  /** Number of bytes that the next `push` should bring, unless the message ends before. */
  get wantedBytes(): number {
    return Math.max(PART_BYTES, this.#fieldBytes - this.#rest.length)
  }

  /** Whether the bytes so far are a whole message. */
  get isComplete(): boolean {
    return this.#rest.length === 0 && this.#levels.length === 0
  }

  /**
   * Decodes the next `sizeBytes`, which `fill` copies to `out` at `pos`.
   * @throws when the encoding is malformed
   */
  push(sizeBytes: number, fill: (out: Uint8Array, pos: number) => void): void {
    const bytes = new Uint8Array(this.#rest.length + sizeBytes)
    bytes.set(this.#rest)
    fill(bytes, this.#rest.length)
    this.#fieldBytes = 0
    let [start, pos] = [0, 0]
    for (;;) {
      if (this.#restPos + pos === this.#levels.at(-1)?.end) {
        this.#emit(bytes.subarray(start, pos))
        start = pos
        this.#levels.pop()
        this.#receiver.onLeave()
        continue
      }
      const tag = this.#varint(bytes, pos)
      const end = tag === undefined ? undefined : this.#endOf(tag, bytes)
      if (tag === undefined || end === undefined) break
      if (end <= bytes.length) {
        pos = end
        continue
      }
      const inner = end - pos > PART_BYTES ? this.#recordAt(tag) : undefined
      if (inner === undefined) {
        this.#fieldBytes = end - pos
        break
      }
      this.#emit(bytes.subarray(start, pos))
      start = pos = this.#pos
      this.#levels.push({ tag, name: inner.name, end: this.#restPos + end })
      this.#receiver.onEnter(inner.name, inner.record)
    }
    this.#emit(bytes.subarray(start, pos))
    this.#rest = bytes.subarray(pos)
    this.#restPos += pos
  }

  /** Returns undefined if `bytes` end within the varint. */
  #varint(bytes: Uint8Array, pos: number): number | undefined {
    const found = readVarint(bytes, pos, bytes.length, Infinity)
    if (typeof found !== 'object') return undefined
    this.#pos = pos + found.bytes
    return found.value
  }

  /** Returns the end of the field whose tag was read last; undefined if `bytes` end before that is known. */
  #endOf(tag: number, bytes: Uint8Array): number | undefined {
    const wire = tag % 8
    if (wire === Wire.fixed64 || wire === Wire.fixed32) return this.#pos + (wire === Wire.fixed64 ? 8 : 4)
    invariant(wire === Wire.varint || wire === Wire.delimited, 'responses have no groups')
    const value = this.#varint(bytes, this.#pos)
    return value === undefined ? undefined : this.#pos + (wire === Wire.delimited ? value : 0)
  }

  /** If the field `tag` of the current record is a nested message, returns its name and an empty instance. */
  #recordAt(tag: number): { name: string; record: Fields } | undefined {
    for (const [name, value] of Object.entries(this.#decode(Uint8Array.from([...varintOf(tag), 0])))) {
      const record = firstOf(value)
      if (typeof record === 'object' && !(record instanceof Uint8Array)) return { name, record: record as Fields }
    }
    return undefined
  }

  #emit(run: Uint8Array): void {
    if (run.length > 0) this.#receiver.onFields(this.#decode(run))
  }

  /** Decodes fields of the current record. */
  #decode(run: Uint8Array): Fields {
    const head: number[] = []
    for (const { tag } of [...this.#levels].reverse())
      head.unshift(...varintOf(tag), ...varintOf(head.length + run.length))
    let bytes = run
    if (head.length > 0) {
      bytes = new Uint8Array(head.length + run.length)
      bytes.set(head)
      bytes.set(run, head.length)
    }
    let record = this.#codec.decode(bytes, 0, bytes.length) as Fields
    for (const { name } of this.#levels) record = firstOf(record[name]) as Fields
    return record
  }
}

/** Puts the parts together to the message that the codec would have decoded at once. */
export class PartJoiner implements PartReceiver {
  /** Stack of the records being filled: the whole message first, the innermost nested record last. */
  readonly #records: Fields[]

  constructor(codec: Codec<unknown>) {
    this.#records = [codec.decode(EMPTY_BYTES, 0, 0) as Fields]
  }

  get message(): unknown {
    return this.#records[0]
  }

  onFields(fields: Fields): void {
    const record = this.#records.at(-1)!
    for (const [name, value] of Object.entries(fields)) {
      if (Array.isArray(value)) for (const item of value) (record[name] as unknown[]).push(item)
      else if (record[name] === undefined || !isDefault(value)) record[name] = value
    }
  }

  onEnter(name: string, empty: Fields): void {
    const record = this.#records.at(-1)!
    const value = record[name]
    if (Array.isArray(value)) value.push(empty)
    else record[name] = empty
    this.#records.push(empty)
  }

  onLeave(): void {
    this.#records.pop()
  }
}

const firstOf = (value: unknown): unknown => (Array.isArray(value) ? value[0] : value)
const isDefault = (value: unknown): boolean => (value instanceof Uint8Array ? value.length === 0 : !value)

function varintOf(value: number): number[] {
  const bytes: number[] = []
  for (; value > 127; value = Math.floor(value / 128)) bytes.push((value % 128) | 128)
  return [...bytes, value]
}
