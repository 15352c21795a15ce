import t from 'tap'
import { seededRandom } from '#support/base.ts'
import type { EtcdClient } from '../../client/index.ts'
import { dump, load } from './fixtures.ts'

t.test('restores all keys and values from their text forms, through JSON too', async (t) => {
  const { below } = seededRandom()
  const parts = ['base64:', 'é', 'a', '__proto__', '\0', '=', '1'].map((text) => Buffer.from(text))
  const bytes = (): Uint8Array => {
    const pieces = Array.from({ length: below(4) }, () =>
      below(4) === 0 ? Uint8Array.of(below(256)) : parts[below(7)]!,
    )
    return new Uint8Array(Buffer.concat(pieces))
  }
  const pairs = new Map(Array.from({ length: 5000 }, () => [Buffer.from(bytes()).toString('hex'), bytes()]))
  const keyValues = [...pairs].map(([key, valueBytes]) => ({ keyBytes: Buffer.from(key, 'hex'), valueBytes }))
  const stored = new Map<string, Uint8Array>()
  const hex = (data: string | Uint8Array): string => Buffer.from(data).toString('hex')
  const client = {
    getAll: async () => keyValues,
    put: async (key: string | Uint8Array, value: string | Uint8Array) => stored.set(hex(key), Buffer.from(value)),
  } as unknown as EtcdClient
  const fixture = await dump(client)
  t.equal(Object.keys(fixture).length, pairs.size)
  await load(client, JSON.parse(JSON.stringify(fixture)) as Record<string, string>)
  const texts = (map: ReadonlyMap<string, Uint8Array>) => [...map].map(([key, value]) => `${key} ${hex(value)}`).sort()
  t.same(texts(stored), texts(pairs))
})
