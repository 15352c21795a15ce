// Encodes header blocks. Responses repeat a few fields: those are prepared once, added to the peer's table with the
// first block that has them, and take one byte from then on.

import { FIELD_OVERHEAD_BYTES } from './field.ts'
import { DYNAMIC_START, staticFieldIndex, staticNameIndex } from './static-table.ts'

/** Initial table size of both sides (RFC 9113, 6.5.2). */
const INITIAL_TABLE_BYTES = 4096
/** Maximum number of bytes that we add to the peer's dynamic table. Invariant: no entry is ever evicted. */
const KEPT_BYTES_MAX = 1024

/** A pre-encoded field. Frozen and shared by all connections. */
export class PreparedField {
  /** The field as a literal, or as an index if it is in the static table. */
  readonly plain: Uint8Array
  /** The field as a literal that is added to the table; undefined when that is not worthwhile. */
  readonly joining: Uint8Array | undefined
  readonly sizeBytes: number

  /** With `kept`, the field goes into the peer's dynamic table; use it for a few constants only. `value` is Latin-1. */
  constructor(name: string, value: string, kept = false) {
    const index = staticFieldIndex(name, value)
    this.sizeBytes = name.length + value.length + FIELD_OVERHEAD_BYTES
    this.plain = index > 0 ? integer(0x80, 0x7f, index) : literal(0x00, 0x0f, name, value)
    this.joining = kept && index === 0 ? literal(0x40, 0x3f, name, value) : undefined
  }
}

export class HpackEncoder {
  /** Fields in the peer's table, in order of addition. */
  readonly #kept: PreparedField[] = []
  #keptBytes = 0
  #mayKeep = true
  /** Set when the next block must start with the new table size. */
  #resizeDue = false

  /**
   * Applies the peer's SETTINGS_HEADER_TABLE_SIZE. A table below the initial size is not used at all, which is always
   * valid.
   */
  onTableSize(maxBytes: number): void {
    if (maxBytes >= INITIAL_TABLE_BYTES || !this.#mayKeep) return
    this.#mayKeep = false
    this.#kept.length = 0
    this.#keptBytes = 0
    this.#resizeDue = true
  }

  /** Returns the maximum length of a block with these fields. */
  bound(fields: readonly PreparedField[]): number {
    let bytes = 1
    for (const field of fields) bytes += field.plain.length + 2
    return bytes
  }

  /** Writes a block to `out` from `pos` on, which needs room for `bound(fields)`; returns the end position. */
  encode(fields: readonly PreparedField[], out: Uint8Array, pos: number): number {
    if (this.#resizeDue) {
      this.#resizeDue = false
      out[pos++] = 0x20 // size 0
    }
    for (let i = 0; i < fields.length; i++) pos = this.#write(fields[i]!, out, pos)
    return pos
  }

  #write(field: PreparedField, out: Uint8Array, pos: number): number {
    const { joining } = field
    if (joining !== undefined && this.#mayKeep) {
      const kept = this.#kept
      for (let i = 0; i < kept.length; i++) {
        if (kept[i] !== field) continue
        out[pos] = 0x80 | (DYNAMIC_START + kept.length - 1 - i)
        return pos + 1
      }
      if (this.#keptBytes + field.sizeBytes <= KEPT_BYTES_MAX) {
        kept.push(field)
        this.#keptBytes += field.sizeBytes
        return copy(joining, out, pos)
      }
    }
    return copy(field.plain, out, pos)
  }
}

function copy(bytes: Uint8Array, out: Uint8Array, pos: number): number {
  if (bytes.length > 64) out.set(bytes, pos)
  else for (let i = 0; i < bytes.length; i++) out[pos + i] = bytes[i]!
  return pos + bytes.length
}

function literal(pattern: number, mask: number, name: string, value: string): Uint8Array {
  const index = staticNameIndex(name)
  const parts = [integer(pattern, mask, index)]
  if (index === 0) parts.push(...string(name))
  parts.push(...string(value))
  return Uint8Array.from(Buffer.concat(parts))
}

const string = (text: string): Uint8Array[] => [integer(0, 0x7f, text.length), Buffer.from(text, 'latin1')]

function integer(pattern: number, mask: number, value: number): Uint8Array {
  if (value < mask) return Uint8Array.of(pattern | value)
  const bytes = [pattern | mask]
  let rest = value - mask
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push((rest % 128) | 0x80)
  bytes.push(rest)
  return Uint8Array.from(bytes)
}
