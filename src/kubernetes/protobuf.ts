// Decodes an object in protobuf to the tree that the API server would send as JSON.

import { isUtf8 } from 'node:buffer'
import { bufferOf, formatDuration } from '../base/index.ts'
import { MalformedMessage } from '../proto/index.ts'
import { decodeJson } from './json.ts'
import { type Field, type Schema, UNKNOWN_KIND, schemaOf } from './schema.ts'
import { DecodeBudget, type Mapping, type DecodedValue } from './decoded-value.ts'
import { type Envelope, WireMessage, type WireValue } from './wire.ts'

const VARINTS: ReadonlySet<string> = new Set(['bool', 'int32', 'int64'])
const DOUBLE_BYTES = 8
/** Nesting limit for fields without a schema. Each level tests its bytes for UTF-8, so depth multiplies the work. */
const GUESSED_DEPTH_MAX = 12
const NO_FIELDS: Schema = new Map()

/** @throws MalformedMessage TooComplex */
export function decodeProtobuf({ apiVersion, kind, raw }: Envelope): Mapping {
  const schema = schemaOf(`${apiVersion}.${kind}`) ?? UNKNOWN_KIND
  return new Decoder().fields(new WireMessage(raw), schema, 0).set('apiVersion', apiVersion).set('kind', kind)
}

class Decoder {
  readonly #budget = new DecodeBudget()

  fields(message: WireMessage, schema: Schema, depth: number, guesses = GUESSED_DEPTH_MAX): Mapping {
    const mapping: Mapping = new Map()
    for (const [number, values] of message.fields) {
      const field = schema.get(number)
      if (field === undefined || !values.every((value) => fits(field, value))) {
        const guessed = values.map((value) => this.#guess(value, depth + 1, guesses))
        mapping.set(String(number), guessed.length === 1 ? guessed[0]! : guessed)
        continue
      }
      const tree = this.#field(field, values, depth + 1)
      if (field.name === '.' && tree instanceof Map) {
        // Inlines the child's fields. Unknown ones, named by number, get a prefix so as not to clash with the parent's.
        for (const [name, child] of tree) mapping.set(/^\d/.test(name) ? `${number}.${name}` : name, child)
      } else if (isShown(field, tree)) mapping.set(field.name, tree)
    }
    for (const [number, { name, shape, type, isPointer, showsEmpty }] of schema) {
      // Only a field that can be nil in Go becomes null. Go always writes the others, so if one of those is missing,
      // the writer's version did not have it.
      const mayBeNil = isPointer || shape !== 'one' || type === 'bytes'
      if (showsEmpty && mayBeNil && !message.fields.has(number)) mapping.set(name, null)
    }
    return mapping
  }

  #field({ shape, type }: Field, values: readonly WireValue[], depth: number): DecodedValue {
    if (shape === 'one') return this.#value(type, values.at(-1)!, depth)
    if (shape === 'list') return values.map((value) => this.#value(type, value, depth + 1))
    const entries = values.map((value) => new WireMessage(value as Uint8Array))
    const valueOf = (entry: WireMessage): WireValue => (VARINTS.has(type) ? entry.integer(2) : entry.bytes(2))
    return new Map(entries.map((entry) => [entry.text(1), this.#value(type, valueOf(entry), depth + 1)]))
  }

  #value(type: string, value: WireValue, depth: number): DecodedValue {
    this.#budget.spend(depth)
    if (typeof value === 'bigint') return type === 'bool' ? value !== 0n : value
    if (type === 'string') return bufferOf(value).toString()
    if (type === 'bytes') return bufferOf(value).toString('base64')
    if (type === 'double') return bufferOf(value).readDoubleLE()
    const message = new WireMessage(value)
    switch (type) {
      case 'Time':
      case 'MicroTime':
        return value.length === 0 ? null : timeText(message, type === 'MicroTime')
      case 'Duration':
        return formatDuration(Number(message.integer(1)))
      case 'Quantity':
        return message.text(1)
      case 'IntOrString':
        return message.integer(1) === 0n ? message.integer(2) : message.text(3)
      case 'FieldsV1':
      case 'RawExtension':
      case 'JSON':
        return this.#embedded(message.bytes(1), depth)
    }
    const mapping = this.fields(message, schemaOf(type) ?? NO_FIELDS, depth)
    // A schema of a custom resource has unions, of which JSON shows the alternative that is set.
    if (type.endsWith('.JSONSchemaPropsOrBool')) return mapping.get('Schema') ?? mapping.get('Allows') ?? false
    if (type.includes('.JSONSchemaPropsOr'))
      return mapping.get('JSONSchemas') ?? mapping.get('Property') ?? mapping.get('Schema') ?? null
    return schemaOf(type)?.get(1)?.name === '=' ? (mapping.get('=') ?? []) : mapping
  }

  /** Embedded objects are JSON, unless a client sent another format. */
  #embedded(bytes: Uint8Array, depth: number): DecodedValue {
    if (bytes.length === 0) return null
    try {
      return decodeJson(bufferOf(bytes).toString(), this.#budget, depth)
    } catch (error) {
      if (error instanceof SyntaxError) return bufferOf(bytes).toString('base64')
      throw error
    }
  }

  /** Decodes a field without a schema as the first of these that fits: one line of text, a message, text, base64. */
  #guess(value: WireValue, depth: number, guesses: number): DecodedValue {
    this.#budget.spend(depth)
    if (typeof value === 'bigint') return value
    const text = isUtf8(value) ? bufferOf(value).toString() : undefined
    if (text !== undefined && !/\p{Cc}/u.test(text)) return text
    try {
      if (guesses > 0) return this.fields(new WireMessage(value), NO_FIELDS, depth, guesses - 1)
    } catch (error) {
      if (!(error instanceof MalformedMessage)) throw error
    }
    return text ?? bufferOf(value).toString('base64')
  }
}

function fits({ shape, type }: Field, value: WireValue): boolean {
  if (typeof value === 'bigint') return shape !== 'map' && VARINTS.has(type)
  if (type === 'double') return shape !== 'map' && value.length === DOUBLE_BYTES
  return shape === 'map' || !VARINTS.has(type)
}

/** Applies Go's `omitempty` and `omitzero`. Structs, such as an IntOrString of 0, are never empty. */
function isShown({ type, isPointer, showsEmpty, omitsNull }: Field, tree: DecodedValue): boolean {
  if (tree === null) return !omitsNull
  return isPointer || showsEmpty || Boolean(tree) || /[A-Z]/.test(type)
}

function timeText(time: WireMessage, hasMicroseconds: boolean): string {
  const date = new Date(Number(time.integer(1)) * 1000)
  if (Number.isNaN(date.getTime())) throw new MalformedMessage()
  const fraction = hasMicroseconds ? `.${String(time.integer(2) / 1000n).padStart(6, '0')}` : ''
  return date.toISOString().replace('.000', fraction)
}
