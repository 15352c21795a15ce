// JSON codec of one message type, driven by the generated table of its fields. It behaves like Go's protojson with
// etcd's options: names as in the .proto files, defaults left out, unknown fields ignored.

import { invariant } from '../../base/index.ts'
import type { WireCodec } from '../wire.ts'
import { JsonCursor } from './cursor.ts'
import { type AnyRecord, type FieldSpec, JsonField, type JsonMessageType } from './field.ts'
import { JsonPartWriter } from './part-writer.ts'
import { readMessage } from './read-message.ts'
import type { JsonCodec, JsonValue } from './types.ts'
import { WireBuffer } from './wire-buffer.ts'
import { writeMessage } from './write-message.ts'

const FIELDS_MAX = 31

interface JsonOptions {
  /** A faster conversion from encoded messages to text. */
  readonly encodedText?: (bytes: Uint8Array) => string
}

export class JsonMessage<T extends object> implements JsonCodec<T>, JsonMessageType {
  readonly fields: readonly JsonField[]
  readonly fieldNamed: ReadonlyMap<string, JsonField>
  readonly #Record: new () => T
  readonly #codec: WireCodec<T>
  readonly #options: JsonOptions

  constructor(Record: new () => T, codec: WireCodec<T>, specs: readonly FieldSpec[], options: JsonOptions = {}) {
    invariant(specs.length <= FIELDS_MAX, 'sets of fields are bits of a number')
    this.fields = specs.map((_, position) => new JsonField(specs, position))
    this.fieldNamed = new Map(
      this.fields.flatMap((field) => [field.protoName, field.jsonName].map((name) => [name, field])),
    )
    this.#Record = Record
    this.#codec = codec
    this.#options = options
  }

  toJson(message: T): string {
    return writeMessage(this, untyped(message))
  }

  partWriter(): JsonPartWriter {
    return new JsonPartWriter(this)
  }

  fromJson(text: JsonValue): Uint8Array {
    const out = new WireBuffer()
    readMessage(new JsonCursor(text.bytes), this, 0, out)
    return out.bytes
  }

  create(): AnyRecord {
    return untyped(new this.#Record())
  }

  encodedText(bytes: Uint8Array): string {
    return this.#options.encodedText?.(bytes) ?? writeMessage(this, untyped(this.#codec.decode(bytes)))
  }

  encode(message: AnyRecord): Uint8Array {
    return this.#codec.encode(this.#typed(message))
  }

  /** The cast is safe: `create` made the object as a `T`, and the field table matches the properties of `T`. */
  #typed(message: AnyRecord): T {
    return message as T
  }
}

const untyped = (message: object): AnyRecord => message as AnyRecord
