// Long lists share their memory one after the other; none may show the bytes of another.
import t from 'tap'
import { GrpcClient } from '../../support/grpc-client.ts'
import type { RangeResponse, RangeStreamResponse } from '../../support/messages.ts'
import { Workbench } from '../../support/workbench.ts'

const PREFIXES = ['a', 'b', 'c']
const KEYS = 3000
const PER_TXN = 100
const ROUNDS = 5

const valueOf = (key: Buffer): Buffer => Buffer.alloc(3000, key)
const keyAt = (prefix: string, i: number): Buffer => Buffer.from(`${prefix}${String(i).padStart(4, '0')}`)

t.test('lists of several megabytes that overlap in time keep their own values', async (t) => {
  const workbench = new Workbench(t)
  const { endpoint } = await workbench.start('quorate')
  const client = workbench.own(new GrpcClient(endpoint))
  for (const prefix of PREFIXES) {
    for (let from = 0; from < KEYS; from += PER_TXN) {
      const keys = Array.from({ length: PER_TXN }, (_, i) => keyAt(prefix, from + i))
      await client.call('KV/Txn', { success: keys.map((key) => ({ request_put: { key, value: valueOf(key) } })) })
    }
  }
  const list = async (prefix: string, isStream: boolean): Promise<RangeResponse['kvs']> => {
    const request = { key: keyAt(prefix, 0), range_end: keyAt(prefix, KEYS) }
    if (!isStream) return (await client.call<RangeResponse>('KV/Range', request)).kvs
    const messages = await client.collect<RangeStreamResponse>('KV/RangeStream', request)
    return messages.flatMap(({ range_response: { kvs } }) => kvs)
  }
  const listAgain = async (prefix: string, first: number): Promise<void> => {
    for (let round = first; round < first + ROUNDS; round++) {
      const kvs = await list(prefix, round % 3 === 0)
      const right = kvs.filter(({ key, value }, i) => keyAt(prefix, i).equals(key) && valueOf(key).equals(value))
      t.equal(right.length, KEYS, `${prefix}, round ${round}`)
    }
  }
  await Promise.all(PREFIXES.map(listAgain))
})
