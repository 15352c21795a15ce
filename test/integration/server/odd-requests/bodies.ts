// Draws bodies for a method: mostly messages that its decoder accepts, so that they reach the service behind it.
import { MalformedMessage } from '#src/proto/index.ts'
import type { SeededRandom } from '#support/base.ts'
import { uint32 } from '#support/net/http2.ts'

export interface Codec {
  decode(bytes: Uint8Array): unknown
}

const NUMBERS = [0n, 1n, 1n, 1n, 2n, 3n, 5n, 100n, 2n ** 31n, 2n ** 53n, 2n ** 63n - 1n, 2n ** 63n, 2n ** 64n - 1n]
const TEXTS = ['', 'a', 'a', 'a', 'b', 'z', '\0', '\xff', 'a/b', 'x'.repeat(300)]
const JSON_VALUES = ['null', 'true', '-1', '1.5', '1e999', '""', '"="', '"\\ud800"', '"\xff"', '[]', '[null]', '{}']
const [VARINT, BYTES] = [0, 2]
const DEPTH_MAX = 3

export const times = <T>(count: number, draw: () => T): T[] => Array.from({ length: count }, draw)
export const bytesOf = (text: string): Buffer => Buffer.from(text, 'latin1')

/** Encodes a number in groups of seven bits, as protobuf and HPACK do. */
export const varint = (value: bigint): number[] =>
  value < 128n ? [Number(value)] : [Number(value & 127n) | 128, ...varint(value >> 7n)]

function anyField(random: SeededRandom, depth: number): Buffer {
  const tag = (1 + random.below(random.pick([1, 2, 4, 14]))) << 3
  if (random.chance(40)) return Buffer.of(tag | VARINT, ...varint(random.pick(NUMBERS)))
  const value =
    depth < DEPTH_MAX && random.chance(40)
      ? Buffer.concat(times(1 + random.below(2), () => anyField(random, depth + 1)))
      : bytesOf(random.pick(TEXTS))
  return Buffer.concat([Buffer.of(tag | BYTES, ...varint(BigInt(value.length))), value])
}

function accepts(codec: Codec, bytes: Buffer): boolean {
  try {
    codec.decode(bytes)
    return true
  } catch (error) {
    if (error instanceof MalformedMessage) return false
    throw error
  }
}

export const messageFor = (random: SeededRandom, codec: Codec): Buffer =>
  Buffer.concat(times(random.below(12), () => anyField(random, 0)).filter((field) => accepts(codec, field)))

export function grpcBody(random: SeededRandom, codec: Codec, isBidi: boolean, first?: Uint8Array): Buffer {
  const messages: Uint8Array[] = times(isBidi || random.chance(10) ? random.below(4) : 1, () =>
    messageFor(random, codec),
  )
  if (first !== undefined && random.chance(70)) messages.unshift(first)
  return Buffer.concat(
    messages.flatMap((message) => [
      Buffer.of(random.chance(95) ? 0 : random.pick([1, 2, 128])),
      uint32(random.chance(95) ? message.length : random.pick([0, message.length + 1, 2 ** 24, 2 ** 32 - 1])),
      message,
    ]),
  )
}

export function jsonBody(
  random: SeededRandom,
  codec: Codec,
  json: { toJson(message: unknown): string },
  isBidi: boolean,
): Buffer {
  const texts = times(isBidi ? 1 + random.below(3) : 1, () => json.toJson(codec.decode(messageFor(random, codec))))
  const oddValue = (value: string): string => (random.chance(10) ? `:${random.pick(JSON_VALUES)}` : value)
  return bytesOf(texts.join('\n').replace(/:(?:"[^"\\]*"|\w+)/g, oddValue))
}

/** Returns what a broken client might send instead of `body`. */
export function oddBody(random: SeededRandom, body: Buffer): Buffer {
  const at = random.below(body.length + 1)
  return random.pick([
    () => Buffer.alloc(0),
    () => body.subarray(0, at),
    () => Buffer.concat([body, body]),
    () => Buffer.concat([body.subarray(0, at), random.bytes(1), body.subarray(at + 1)]),
    () => Buffer.concat([body, Buffer.alloc(random.pick([1, 20_000, 70_000, 300_000]), ' ')]),
    () => bytesOf(random.pick(JSON_VALUES)),
    () => bytesOf(random.pick(['[', '{"a":']).repeat(11_000)),
    () => random.bytes(random.below(100)),
  ])()
}
