// Converts random messages to JSON and back, and parses JSON with random errors.
import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { RandomMessages, hex, plain } from '#support/proto.ts'
import { JsonReader, JsonRefused, type JsonValue } from './index.ts'
import { loadJsonSuite, mutateJson, parseJson } from '#support/proto/json.ts'

const MESSAGES_PER_TYPE = 15
const INPUTS_PER_TYPE = 50

const suite = await loadJsonSuite()
const random = seededRandom()
const messages = new RandomMessages(suite, random)

t.test('every message survives a round trip through JSON', async (t) => {
  t.ok(suite.codecs.size > 80)
  for (const [name, codec] of suite.codecs) {
    for (let i = 0; i < MESSAGES_PER_TYPE; i++) {
      const message = messages.record(name)
      const json = codec.toJson(message)
      // Other readers see one line of plain JSON without default values.
      JSON.parse(json)
      if (json.includes('\n')) t.fail(`${name}: ${json}`)
      const found = suite.messages.get(name)!.codec.decode(codec.fromJson(parseJson(json)!))
      const [before, after] = [message, found].map((record) => plain(suite, name, record))
      if (JSON.stringify(before) === JSON.stringify(after)) continue
      t.same(after, before, `${name}: ${json}`)
      return
    }
  }
})

t.test('parses or refuses broken JSON', async (t) => {
  const counts = { read: 0, refused: 0 }
  for (const [name, codec] of suite.codecs) {
    const wire = suite.messages.get(name)!.codec
    for (let i = 0; i < INPUTS_PER_TYPE; i++) {
      const body = mutateJson(random, codec.toJson(messages.record(name)))
      try {
        const value = parseJson(body)
        if (value !== undefined) wire.decode(codec.fromJson(value))
        counts.read++
      } catch (error) {
        if (!(error instanceof JsonRefused)) {
          t.fail(`${name}: ${hex(body)}: ${error}`)
          return
        }
        counts.refused++
      }
    }
  }
  t.ok(counts.read > 100 && counts.refused > 100, JSON.stringify(counts))
})

/** Returns all values, and the error after them. */
const readAll = (chunks: readonly Uint8Array[]): string[] => {
  const reader = new JsonReader({ maxBytes: 10_000, maxDepth: 20 })
  const found: string[] = []
  const take = (): void => {
    for (let value: JsonValue | undefined; (value = reader.next()) !== undefined;) found.push(hex(value.bytes))
  }
  try {
    for (const chunk of chunks) {
      reader.push(chunk)
      take()
    }
    reader.end()
    take()
  } catch (error) {
    if (!(error instanceof JsonRefused)) throw error
    found.push(error.message)
  }
  return found
}

t.test('the boundaries of chunks make no difference', async (t) => {
  const names = [...suite.codecs.keys()]
  for (let i = 0; i < 1000; i++) {
    const texts = Array.from({ length: random.below(5) }, () => {
      const name = random.pick(names)
      return random.pick(['5', ' null', '"a"', '[1]', suite.codecs.get(name)!.toJson(messages.record(name, 2))])
    })
    const joined = texts.join(random.pick(['', '\n', ' ']))
    const body = random.chance(50) ? mutateJson(random, joined) : Buffer.from(joined)
    const chunks: Uint8Array[] = []
    const size = random.pick([1, 3, 50, 1000])
    for (let pos = 0; pos < body.length;) {
      const end = pos + 1 + random.below(size)
      chunks.push(body.subarray(pos, end))
      pos = end
    }
    const [whole, torn] = [readAll([body]), readAll(chunks)]
    if (whole.join() === torn.join()) continue
    t.same(torn, whole, hex(body))
    return
  }
})
