// Converts a message that is decoded in parts to JSON text: the same text as for the whole message.

import { invariant } from '../../base/index.ts'
import type { AnyRecord, JsonField, JsonMessageType } from './field.ts'
import { shouldWriteField, fieldValueJson } from './write-message.ts'

/** An object whose closing brace is not written yet. */
interface OpenObject {
  readonly type: JsonMessageType
  /** The field written last; if it is a list, its closing bracket is not written yet either. */
  last: JsonField | undefined
}

/** Writes JSON incrementally. Parts must arrive in field order, which is the order in which responses are encoded. */
export class JsonPartWriter {
  readonly #open: OpenObject[]
  #text = ''

  constructor(type: JsonMessageType) {
    this.#open = [{ type, last: undefined }]
  }

  /** Writes more fields of the current object. If the previous part ended with the same list, the list is continued. */
  onFields(fields: AnyRecord): void {
    const object = this.#open.at(-1)!
    for (const field of object.type.fields) {
      const value = fields[field.name]
      if (!shouldWriteField(field, value)) continue
      for (const item of field.isList ? (value as readonly unknown[]) : [value])
        this.#text += leadOf(object, field) + fieldValueJson(field, item)
    }
  }

  /** Begins an object as the value of the field `name`, or as its next item. */
  onEnter(name: string): void {
    const object = this.#open.at(-1)!
    const field = object.type.fields.find((each) => each.name === name)
    invariant(field !== undefined, 'the table has every property of the record')
    this.#text += leadOf(object, field)
    this.#open.push({ type: field.type, last: undefined })
  }

  /** Ends the current object; the last call ends the message. */
  onLeave(): void {
    const { last } = this.#open.pop()!
    this.#text += last === undefined ? '{}' : last.isList ? ']}' : '}'
  }

  /** Returns the text since the last call. */
  take(): string {
    const text = this.#text
    this.#text = ''
    return text
  }
}

/** Returns the text before the next value of `field`, and notes the field as the last one. */
function leadOf(object: OpenObject, field: JsonField): string {
  const { last } = object
  if (last === field) return ','
  object.last = field
  const label = last === undefined ? field.firstLabel : last.isList ? `]${field.label}` : field.label
  return field.isList ? `${label}[` : label
}
