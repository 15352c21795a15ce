// Field tables that describe the JSON form of messages.

/** A decoded message of any type. */
export type AnyRecord = Record<string, unknown>

export type FieldKind =
  | 'message'
  /** A nested message that is kept as encoded bytes. */
  | 'raw'
  | 'bytes'
  | 'string'
  | 'bool'
  | 'enum'
  | 'int32'
  | 'uint32'
  | 'int64'
  | 'uint64'

/** The part of a message's JSON codec that is needed to read and write it as a field. */
export interface JsonMessageType {
  readonly fields: readonly JsonField[]
  /** Fields by name, under both `protoName` and `jsonName`. */
  readonly fieldNamed: ReadonlyMap<string, JsonField>
  create(): AnyRecord
  /** Returns the JSON of an encoded message. */
  encodedText(bytes: Uint8Array): string
  encode(message: AnyRecord): Uint8Array
}

/** Description of a field, written by the generator. */
export interface FieldSpec {
  /** Name of the property in the decoded message. */
  readonly name: string
  /** Name in the .proto file, which is used for writing. */
  readonly protoName: string
  /** The field's JSON (camelCase) name, which is also accepted on input; omitted if it equals `protoName`. */
  readonly jsonName?: string
  readonly kind: FieldKind
  readonly isList?: boolean
  /** Whether a 64-bit integer is a bigint. Otherwise it is a number, clamped to the safe range. */
  readonly isWide?: boolean
  /** Full name of the oneof. */
  readonly oneof?: string
  /** Number and type of a field that holds a message. */
  readonly number?: number
  readonly message?: () => JsonMessageType
  readonly values?: Readonly<Record<string, number>>
}

export class JsonField {
  readonly name: string
  readonly protoName: string
  readonly jsonName: string
  readonly kind: FieldKind
  readonly isList: boolean
  readonly isWide: boolean
  /** The field's number if it holds a message, otherwise 0. */
  readonly number: number
  /** Whether the field is undefined when absent. Any other value is then written, even an empty one. */
  readonly hasPresence: boolean
  readonly oneof: string | undefined
  /** This field's bit in a bit mask of the message's fields. */
  readonly bit: number
  /** Bits of all fields in the same oneof, itself included. */
  readonly oneofBits: number
  /** Text before the value: for the first field of an object, and for later ones. */
  readonly firstLabel: string
  readonly label: string
  readonly numbers: ReadonlyMap<string, number>
  /** Names of an enum's values by number, already in JSON quotes. */
  readonly valueNames: ReadonlyMap<number, string>
  readonly #message: (() => JsonMessageType) | undefined

  /** Describes field `position` of a message with these fields. */
  constructor(specs: readonly FieldSpec[], position: number) {
    const spec = specs[position]!
    this.name = spec.name
    this.protoName = spec.protoName
    this.jsonName = spec.jsonName ?? spec.protoName
    this.kind = spec.kind
    this.isList = spec.isList ?? false
    this.isWide = spec.isWide ?? false
    this.number = spec.number ?? 0
    this.hasPresence = spec.message !== undefined || spec.oneof !== undefined
    this.oneof = spec.oneof
    this.bit = 1 << position
    this.oneofBits =
      spec.oneof === undefined
        ? 0
        : specs.reduce((bits, { oneof }, i) => (oneof === spec.oneof ? bits | (1 << i) : bits), 0)
    this.firstLabel = `{"${spec.protoName}":`
    this.label = `,"${spec.protoName}":`
    const values = Object.entries(spec.values ?? {})
    this.numbers = new Map(values)
    this.valueNames = new Map(values.map(([name, number]) => [number, `"${name}"`]))
    this.#message = spec.message
  }

  /** Type of a message field. A getter, because types may contain each other. */
  get type(): JsonMessageType {
    if (this.#message === undefined) throw new TypeError(`${this.protoName} holds no message`)
    return this.#message()
  }
}
