// Types that callers of the JSON codecs need.

import type { JsonPartWriter } from './part-writer.ts'

/** Thrown for refused JSON; `message` is the text for the client. */
export class JsonRefused extends Error {
  override readonly name = 'JsonRefused'
  /** Whether the value is valid so far, but exceeds a limit of its reader. */
  readonly isTooLarge: boolean

  constructor(message: string, isTooLarge = false) {
    super(message)
    this.isTooLarge = isTooLarge
  }
}

/**
 * One JSON value with valid grammar, kept as it was sent: numbers keep their precision, fields their order, and
 * duplicates are visible. Created by `JsonReader`. Invalid strings are found when it is converted to a message.
 */
export class JsonValue {
  /** Text without surrounding white space. Owned. */
  readonly bytes: Buffer

  constructor(bytes: Buffer) {
    this.bytes = bytes
  }
}

/** Stands for the body of requests without one. */
export const EMPTY_OBJECT = new JsonValue(Buffer.from('{}'))

/** JSON form of one message type. */
export interface JsonCodec<T> {
  /** Returns JSON without white space and line ends. Accepts messages in every form that services return. */
  toJson(message: T): string
  /** Returns a writer that produces the same JSON as `toJson`, for a message that is decoded in parts. */
  partWriter(): JsonPartWriter
  /**
   * Returns the message in protobuf's encoding, which the caller owns.
   * @throws JsonRefused with the error text for the client.
   */
  fromJson(text: JsonValue): Uint8Array
}

/** A method that clients call with POST. */
export interface GatewayRoute {
  /** HTTP path, for example `/v3/kv/range`. */
  readonly path: string
  /** Full name, for example `etcdserverpb.KV`. */
  readonly service: string
  readonly method: string
  readonly kind: 'unary' | 'server_stream' | 'bidi_stream'
  readonly request: JsonCodec<unknown>
  readonly response: JsonCodec<unknown>
}
