// Compares every generated codec with protobufjs, which reads the same .proto files with its own code.
import t from 'tap'
import { runSeed, seededRandom, type SeededRandom } from '#support/base.ts'
import { MalformedMessage } from './index.ts'
import { DEPTH_MAX, Reader } from './reader.ts'
import {
  type AnyRecord,
  hex,
  loadSuite,
  type MessageUnderTest,
  plain,
  plainOfTheirs,
  RandomMessages,
  toTheirs,
} from '#support/proto.ts'

const RECORDS_PER_TYPE = 60
const INPUTS_PER_TYPE = 250

const suite = await loadSuite()
const seed = runSeed()
t.comment(`note: ${suite.messages.size} message types, SEED=${seed}`)

const forEachType = (check: (type: MessageUnderTest, random: SeededRandom, messages: RandomMessages) => void): void => {
  for (const type of suite.messages.values()) {
    const random = seededRandom(seed ^ Buffer.from(type.model.full).reduce((sum, byte) => sum * 31 + byte, 7))
    check(type, random, new RandomMessages(suite, random))
  }
}

t.test('every message type encodes like protobufjs', async (t) => {
  forEachType(({ model, codec, type }, _random, messages) => {
    const different: string[] = []
    for (let i = 0; i < RECORDS_PER_TYPE; i++) {
      const record = messages.record(model.full)
      const ours = hex(codec.encode(record))
      const theirs = hex(type.encode(toTheirs(suite, model.full, record)).finish())
      if (ours !== theirs) different.push(`${ours} but protobufjs writes ${theirs}`)
    }
    t.same(different.slice(0, 1), [], model.full)
  })
})

t.test('every message type decodes like protobufjs', async (t) => {
  forEachType(({ model, codec, type }, random, messages) => {
    for (let i = 0; i < RECORDS_PER_TYPE; i++) {
      const record = messages.record(model.full)
      const encoded = codec.encode(record)
      // The message is a part of a larger chunk, as in practice.
      const chunk = Buffer.concat([random.bytes(3), encoded, random.bytes(5)])
      const decoded = codec.decode(chunk, 3, 3 + encoded.length)
      const expected = plainOfTheirs(suite, model.full, type.decode(encoded))
      const found = plain(suite, model.full, decoded)
      if (JSON.stringify(found) !== JSON.stringify(expected)) {
        t.same(found, expected, `${model.full}: ${hex(encoded)}`)
        return
      }
    }
    t.pass(model.full)
  })
})

/** Wire types accepted for a field: numbers of a list may be packed or not. */
const wireTypesOf = ({ kind, repeated }: MessageUnderTest['model']['fields'][number]): number[] => {
  const isVarint = !['message', 'raw', 'bytes', 'string'].includes(kind)
  if (!isVarint) return [2]
  return repeated ? [0, 2] : [0]
}

const varint = (value: number): Buffer =>
  value < 128 ? Buffer.of(value) : Buffer.concat([Buffer.of((value % 128) | 128), varint(Math.floor(value / 128))])

/** Encodes a field of any wire type. */
const anyField = (number: number, wireType: number, random: SeededRandom): Buffer => {
  const tag = varint(number * 8 + wireType)
  if (wireType === 0) return Buffer.concat([tag, varint(random.below(2 ** 31))])
  if (wireType === 1) return Buffer.concat([tag, random.bytes(8)])
  if (wireType === 5) return Buffer.concat([tag, random.bytes(4)])
  if (wireType === 3) return Buffer.concat([tag, anyField(number, 2, random), varint(number * 8 + 4)])
  const length = random.below(200)
  return Buffer.concat([tag, varint(length), random.bytes(length)])
}

/** Positions between the fields of an encoded message, including its ends. */
const boundaries = (bytes: Uint8Array): number[] => {
  const reader = new Reader(bytes, 0, bytes.length, DEPTH_MAX)
  const found = [0]
  while (reader.pos < bytes.length) {
    reader.skip(reader.tag(bytes.length), bytes.length)
    found.push(reader.pos)
  }
  return found
}

t.test('ignores known fields with other wire types, at any position', async (t) => {
  forEachType(({ model, codec }, random, messages) => {
    for (let i = 0; i < RECORDS_PER_TYPE && model.fields.length > 0; i++) {
      const encoded = codec.encode(messages.record(model.full))
      const field = random.pick(model.fields)
      const wireType = random.pick([0, 1, 2, 3, 5].filter((type) => !wireTypesOf(field).includes(type)))
      const at = random.pick(boundaries(encoded))
      const mixed = splice(encoded, at, 0, anyField(field.number, wireType, random))
      if (hex(codec.encode(codec.decode(mixed))) === hex(codec.encode(codec.decode(encoded)))) continue
      t.fail(`${field.full} as wire type ${wireType}: ${hex(mixed)}`)
      return
    }
    t.pass(model.full)
  })
})

/** Returns the expected result of decoding two concatenated encodings, by the rules of protobuf. */
const merged = (full: string, first: AnyRecord, second: AnyRecord): AnyRecord => {
  const { model } = suite.messages.get(full)!
  const replaced = model.fields.filter(
    ({ name, oneof }) =>
      oneof !== undefined &&
      second[name] === undefined &&
      model.fields.some((other) => other.oneof === oneof && second[other.name] !== undefined),
  )
  const gone = new Set(replaced.map(({ name }) => name))
  const result = Object.fromEntries(Object.entries(first).filter(([name]) => !gone.has(name)))
  for (const { name, kind, messageFull } of model.fields) {
    const [one, two] = [result[name], second[name]]
    if (two === undefined) continue
    if (Array.isArray(one) && Array.isArray(two)) result[name] = [...(one as unknown[]), ...(two as unknown[])]
    else if ((kind === 'message' || kind === 'raw') && one !== undefined) {
      result[name] = merged(messageFull!, one as AnyRecord, two as AnyRecord)
    } else result[name] = two
  }
  return result
}

t.test('two concatenated encodings decode to the merged message', async (t) => {
  forEachType(({ model, codec }, _random, messages) => {
    for (let i = 0; i < RECORDS_PER_TYPE; i++) {
      const [first, second] = [messages.record(model.full), messages.record(model.full)]
      const both = Buffer.concat([codec.encode(first), codec.encode(second)])
      // Fields that are always written overwrite with their zeros, so the model starts from the encoded form.
      const seen = (record: AnyRecord): AnyRecord => plainWithZeros(model.full, codec.decode(codec.encode(record)))
      const expected = dropZeros(model.full, merged(model.full, seen(first), seen(second)))
      const found = plain(suite, model.full, codec.decode(both))
      if (!sameJson(found, expected)) {
        t.same(found, expected, `${model.full}: ${hex(both)}`)
        return
      }
    }
    t.pass(model.full)
  })
})

/** Like `plain`, but shows zeros of scalars that are always written. */
const plainWithZeros = (full: string, record: AnyRecord): AnyRecord => {
  const result = plain(suite, full, record)
  for (const field of suite.messages.get(full)!.model.fields) {
    const value = record[field.name]
    if (field.repeated) result[field.name] ??= []
    else if (field.always && field.kind !== 'message') result[field.name] ??= String(value)
    else if (field.kind === 'message' && value !== undefined) {
      result[field.name] = plainWithZeros(field.messageFull!, value as AnyRecord)
    } else if (field.kind === 'raw' && value !== undefined) {
      const { codec } = suite.messages.get(field.messageFull!)!
      result[field.name] = plainWithZeros(field.messageFull!, codec.decode(value as Uint8Array))
    }
  }
  return result
}

const dropZeros = (full: string, record: AnyRecord): AnyRecord => {
  const result: AnyRecord = {}
  for (const { name, kind, repeated, always, messageFull } of suite.messages.get(full)!.model.fields) {
    const value = record[name]
    if (value === undefined || (repeated && (value as unknown[]).length === 0)) continue
    if (always && (value === '0' || value === 'false' || value === '')) continue
    const nested = !repeated && (kind === 'message' || kind === 'raw')
    result[name] = nested ? dropZeros(messageFull!, value as AnyRecord) : value
  }
  return result
}

const sameJson = (one: unknown, two: unknown): boolean => JSON.stringify(sorted(one)) === JSON.stringify(sorted(two))
const sorted = (value: unknown): unknown => {
  if (Array.isArray(value)) return value.map(sorted)
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(
    Object.entries(value)
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([key, item]) => [key, sorted(item)]),
  )
}

/** Changes a message at random, mostly only a little. */
const mutate = (bytes: Uint8Array, other: Uint8Array, random: SeededRandom): Uint8Array => {
  const result = Uint8Array.from(bytes)
  switch (random.below(7)) {
    case 0: // other bits
      for (let i = 0; i <= random.below(4); i++) result[random.below(result.length)]! ^= 1 << random.below(8)
      return result
    case 1: // cut
      return result.subarray(0, random.below(result.length + 1))
    case 2: // cut at the front
      return result.subarray(random.below(result.length + 1))
    case 3: // bytes between
      return splice(result, random.below(result.length + 1), 0, random.bytes(1 + random.below(12)))
    case 4: // part of another message between
      return splice(result, random.below(result.length + 1), 0, other.subarray(random.below(other.length + 1)))
    case 5: // high bits set: long varints and huge lengths
      return splice(result, random.below(result.length + 1), 0, new Uint8Array(1 + random.below(12)).fill(255))
    default:
      return random.bytes(random.below(64))
  }
}

const splice = (bytes: Uint8Array, at: number, remove: number, insert: Uint8Array): Uint8Array =>
  Buffer.concat([bytes.subarray(0, at), insert, bytes.subarray(at + remove)])

t.test('decoding random bytes returns a record or throws MalformedMessage', async (t) => {
  let inputs = 0
  let accepted = 0
  forEachType(({ model, codec }, random, messages) => {
    const wrong: string[] = []
    for (let i = 0; i < INPUTS_PER_TYPE; i++) {
      const input = mutate(
        codec.encode(messages.record(model.full, 2)),
        codec.encode(messages.record(model.full, 2)),
        random,
      )
      inputs++
      try {
        const decoded = codec.decode(input)
        accepted++
        // Accepted input has one meaning: it survives another round trip.
        const again = codec.encode(decoded)
        if (hex(codec.encode(codec.decode(again))) !== hex(again)) wrong.push(`unstable: ${hex(input)}`)
      } catch (error) {
        if (!(error instanceof MalformedMessage)) wrong.push(`${String(error)}: ${hex(input)}`)
      }
    }
    t.same(wrong.slice(0, 1), [], model.full)
  })
  t.comment(`note: fuzz: ${inputs} inputs, ${accepted} accepted`)
  t.ok(inputs >= 50_000, 'enough inputs')
  t.ok(accepted > inputs / 20 && accepted < (inputs * 19) / 20, 'inputs of both sorts')
})
