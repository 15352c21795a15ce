// Converts JSON to messages.

import { DEPTH_MAX } from '../reader.js'
import { decodeBase64 } from './base64.js'
import { type JsonCursor, Token } from './cursor.js'
import type { AnyRecord, JsonField, JsonMessageType } from './field.js'
import { INT32, INT64, type IntegerRange, UINT32, UINT64, integerOf, numberInString } from './integer.js'
import { JsonRefused } from './types.js'

/**
 * `depth` is the number of enclosing messages.
 * @throws JsonRefused
 */
export function readMessage(cursor: JsonCursor, type: JsonMessageType, depth: number): AnyRecord {
  // Same nesting limit as for protobuf, since the request must be decoded again from the Raft log.
  if (depth > DEPTH_MAX) throw new JsonRefused('proto: exceeded max recursion depth')
  if (cursor.read() !== Token.objectOpen) throw cursor.unexpected()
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
    const value = field.isList ? readList(cursor, field, depth) : readValue(cursor, field, depth)
    if (value !== undefined) message[field.name] = value
  }
  return message
}

function readList(cursor: JsonCursor, field: JsonField, depth: number): unknown[] {
  if (cursor.read() !== Token.listOpen) throw cursor.unexpected()
  const list: unknown[] = []
  while (cursor.peek() !== Token.listClose) {
    const value = readValue(cursor, field, depth)
    if (value !== undefined) list.push(value)
  }
  cursor.read()
  return list
}

/** Returns undefined for an unknown enum name, which is ignored. */
function readValue(cursor: JsonCursor, field: JsonField, depth: number): unknown {
  if (field.kind === 'message') return readMessage(cursor, field.type, depth + 1)
  if (field.kind === 'raw') return field.type.encode(readMessage(cursor, field.type, depth + 1))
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
