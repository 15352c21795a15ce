// Converts messages to JSON text, appending piece by piece without a tree in between.

import type { AnyRecord, JsonField, JsonMessageType } from './field.ts'

export function writeMessage(type: JsonMessageType, message: AnyRecord): string {
  let out = ''
  for (const field of type.fields) {
    const value = message[field.name]
    if (!shouldWriteField(field, value)) continue
    out += out === '' ? field.firstLabel : field.label
    if (!field.isList) {
      out += fieldValueJson(field, value)
      continue
    }
    let mark = '['
    for (const item of value as readonly unknown[]) {
      out += mark + fieldValueJson(field, item)
      mark = ','
    }
    out += ']'
  }
  return out === '' ? '{}' : out + '}'
}

export function shouldWriteField({ isList, hasPresence }: JsonField, value: unknown): boolean {
  if (isList) return (value as readonly unknown[]).length > 0
  if (hasPresence) return value !== undefined
  if (value instanceof Uint8Array) return value.length > 0
  return value !== 0 && value !== 0n && value !== false && value !== ''
}

export function fieldValueJson(field: JsonField, value: unknown): string {
  switch (field.kind) {
    case 'message':
      return writeMessage(field.type, value as AnyRecord)
    case 'raw':
      return field.type.encodedText(value as Uint8Array)
    case 'bytes':
      return `"${base64(value as Uint8Array)}"`
    case 'string':
      return JSON.stringify(value)
    case 'enum':
      return field.valueNames.get(value as number) ?? `${value}`
    case 'int64':
    case 'uint64':
      return `"${value}"`
    case 'bool':
    case 'int32':
    case 'uint32':
      return `${value}`
  }
}

const base64 = ({ buffer, byteOffset, length }: Uint8Array): string =>
  Buffer.from(buffer, byteOffset, length).toString('base64')

/**
 * Escapes HTML characters, as etcd's gateway does in the lines of a stream (`{"result":...}`, `{"error":...}`): Go's
 * encoding/json writes the envelope around the message.
 */
export const escapeHtml = (json: string): string =>
  json.replace(/[<>&\u2028\u2029]/g, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`)
