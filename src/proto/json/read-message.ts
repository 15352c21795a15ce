// Converts JSON to protobuf's encoding. It builds no whole message: 4 MB of JSON can hold a million items, and the
// bounds on lists (request-lists.ts) apply only when the encoding is decoded.

import { DEPTH_MAX } from '../reader.ts'
import { decodeBase64 } from './base64.ts'
import { type JsonCursor, Token } from './cursor.ts'
import type { JsonField, JsonMessageType } from './field.ts'
import { INT32, INT64, type IntegerRange, UINT32, UINT64, integerOf, numberInString } from './integer.ts'
import { JsonRefused } from './types.ts'
import type { WireBuffer } from './wire-buffer.ts'

/** Items of a list of numbers or strings that are encoded together. */
const BATCH_ITEMS = 1024

/**
 * Appends the fields of the next object to `out`. `depth` is the number of enclosing messages.
 * @throws JsonRefused
 */
export function readMessage(cursor: JsonCursor, type: JsonMessageType, depth: number, out: WireBuffer): void {
  // Same nesting limit as for protobuf, since the request must be decoded again from the Raft log.
  if (depth > DEPTH_MAX) throw new JsonRefused('proto: exceeded max recursion depth')
  if (cursor.read() !== Token.objectOpen) throw cursor.unexpected()
  /** The fields that are neither messages nor lists. */
  const message = type.create()
  /** Bit masks: `seen` has the fields whose names appeared, `present` those whose value was not null. */
  let seen = 0
  let present = 0
  while (cursor.read() !== Token.objectClose) {
    const field = type.fieldNamed.get(cursor.text)
    if (field === undefined) {
      cursor.skip()
      continue
    }
    if ((seen & field.bit) !== 0) throw cursor.refusal(`duplicate field ${cursor.raw()}`)
    seen |= field.bit
    if (cursor.peek() === Token.null) {
      cursor.read()
      continue
    }
    if ((present & field.oneofBits) !== 0) {
      throw cursor.refusal(`error parsing ${cursor.raw()}, oneof ${field.oneof} is already set`)
    }
    present |= field.bit
    if (field.isList) readList(cursor, type, field, depth, out)
    else {
      const value = readValue(cursor, field, depth, out)
      if (value !== undefined) message[field.name] = value
    }
  }
  if (present !== 0) out.append(type.encode(message))
}

function readList(cursor: JsonCursor, type: JsonMessageType, field: JsonField, depth: number, out: WireBuffer): void {
  if (cursor.read() !== Token.listOpen) throw cursor.unexpected()
  const batch: unknown[] = []
  const flush = (): void => out.append(type.encode(Object.assign(type.create(), { [field.name]: batch.splice(0) })))
  while (cursor.peek() !== Token.listClose) {
    const value = readValue(cursor, field, depth, out)
    if (value !== undefined && batch.push(value) === BATCH_ITEMS) flush()
  }
  cursor.read()
  if (batch.length > 0) flush()
}

/** Returns undefined for a message, which goes straight to `out`, and for an unknown enum name, which is ignored. */
function readValue(cursor: JsonCursor, field: JsonField, depth: number, out: WireBuffer): unknown {
  if (field.kind === 'message' || field.kind === 'raw') {
    const start = out.enter(field.number)
    readMessage(cursor, field.type, depth + 1, out)
    out.leave(start)
    return undefined
  }
  const first = cursor.read()
  if (field.kind === 'enum' && first === Token.string) return field.numbers.get(cursor.text)
  const value = scalarOf(cursor, field, first)
  if (value !== undefined) return value
  throw cursor.refusal(`invalid value for ${field.kind} field ${field.jsonName}: ${cursor.raw()}`)
}

/** Converts the current token to the field's type; undefined if it does not fit. */
function scalarOf(cursor: JsonCursor, field: JsonField, first: number): unknown {
  switch (field.kind) {
    case 'bytes':
      return first === Token.string ? decodeBase64(cursor.text) : undefined
    case 'string':
      return first === Token.string ? cursor.text : undefined
    case 'bool':
      return first === Token.true ? true : first === Token.false ? false : undefined
    case 'enum':
    case 'int32':
      return numberOf(cursor, first, INT32)
    case 'uint32':
      return numberOf(cursor, first, UINT32)
    case 'int64':
      return field.isWide ? readInteger(cursor, first, INT64) : numberOf(cursor, first, INT64)
    case 'uint64':
      return field.isWide ? readInteger(cursor, first, UINT64) : numberOf(cursor, first, UINT64)
    case 'message':
    case 'raw':
      return undefined
  }
}

function readInteger(cursor: JsonCursor, first: number, range: IntegerRange): bigint | undefined {
  const text = first === Token.string ? numberInString(cursor.text) : cursor.raw()
  return text === undefined ? undefined : integerOf(text, range)
}

/** Returns a counter, which saturates beyond 2^53-1 as in the binary format. */
function numberOf(cursor: JsonCursor, first: number, range: IntegerRange): number | undefined {
  const value = readInteger(cursor, first, range)
  if (value === undefined) return undefined
  return Math.max(Number.MIN_SAFE_INTEGER, Math.min(Number.MAX_SAFE_INTEGER, Number(value)))
}
