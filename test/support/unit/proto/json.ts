// Test support: the JSON codecs of the gateway's methods by the names of their message types.

import type { SeededRandom } from '../base.ts'
import { type Suite, loadSuite } from '../proto.ts'
import { type JsonCodec, JsonReader, type JsonValue, gatewayRoutes } from '#src/proto/json/index.ts'

export interface JsonSuite extends Suite {
  readonly codecs: ReadonlyMap<string, JsonCodec<unknown>>
}

export const loadJsonSuite = async (): Promise<JsonSuite> => {
  const suite = await loadSuite()
  const methods = new Map(
    suite.services.flatMap(({ model }) =>
      model.methods.map((method) => [`${model.full}/${method.name}`, method] as const),
    ),
  )
  const codecs = gatewayRoutes.flatMap(({ service, method, request, response }) => {
    const { requestFull, responseFull } = methods.get(`${service}/${method}`)!
    return [[requestFull, request] as const, [responseFull, response] as const]
  })
  return { ...suite, codecs: new Map(codecs) }
}

/**
 * Returns the first value of a body; undefined when there is none.
 * @throws JsonRefused
 */
export const parseJson = (body: string | Uint8Array): JsonValue | undefined => {
  const reader = new JsonReader({ maxBytes: 2 ** 24, maxDepth: 10_000 })
  reader.push(typeof body === 'string' ? Buffer.from(body) : body)
  reader.end()
  return reader.next()
}

const PIECES = [
  '"',
  '\\',
  '\\u',
  '\\ud83d',
  '{',
  '}',
  '[',
  ']',
  ',',
  ':',
  'null',
  'true',
  '-',
  '0',
  '1e3',
  '.',
  ' ',
  '\n',
  '\xff',
  '=',
]

/** Removes, repeats or replaces a few bytes of a text; replacements are often JSON syntax. */
export const mutateJson = (random: SeededRandom, json: string): Buffer => {
  let bytes = Buffer.from(json)
  for (let i = random.below(3); i >= 0; i--) {
    const from = random.below(bytes.length + 1)
    const to = Math.min(bytes.length, from + random.below(4))
    const added = random.chance(20)
      ? bytes.subarray(random.below(bytes.length + 1)).subarray(0, random.below(40))
      : Buffer.from(random.chance(70) ? random.pick(PIECES) : '', 'latin1')
    bytes = Buffer.concat([bytes.subarray(0, from), added, bytes.subarray(to)])
  }
  return bytes
}
