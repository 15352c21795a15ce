import t from 'tap'
import { seededRandom, seedsToRun } from '#support/base.ts'
import type { ProbeResponse } from './decide.ts'
import {
  type ClusterRecord,
  decodeProbeResponse,
  decodeClusterRecord,
  encodeProbeResponse,
  encodeClusterRecord,
} from './codec.ts'

t.test('records and probe responses are read as written, and changed ones never throw', async (t) => {
  for (const seed of seedsToRun(100)) {
    const random = seededRandom(seed)
    const text = (): string => random.bytes(random.below(8)).toString('latin1')
    const id = (): string => random.uint64().toString(16)
    const token = { flag: text(), ...(random.chance(50) && { proven: text() }) }
    const removals = new Map(Array.from({ length: random.below(4) }, () => [id(), random.chance(50)]))
    const end = { index: random.below(100), term: random.below(5), commit: random.below(100) }
    const kept = new Map([...removals.keys()].map((key) => [key, random.pick(['all', 'unknown', end] as const)]))
    const record: ClusterRecord = { ...token, clusterId: id(), hasData: random.chance(50), removals, kept }
    const plan = { token: text(), initialMembers: [text()], expected: 1, from: '' }
    const response: ProbeResponse = random.chance(50)
      ? { name: text(), slot: text(), stage: { kind: 'led', clusterId: id(), hasLeader: true, token } }
      : { name: text(), slot: text(), stage: { kind: 'empty', plan, nonce: id() }, remembers: id(), onlyJoins: true }
    t.strictSame(
      [decodeClusterRecord(encodeClusterRecord(record)), decodeProbeResponse(encodeProbeResponse(response))],
      [record, response],
    )
    const encoded = encodeClusterRecord(record)
    t.equal(decodeClusterRecord(encoded.slice(0, random.below(encoded.length))), undefined)
    const name = random.pick(['clusterId', 'flag', 'hasData', 'removals'])
    const value = random.pick([null, 7, {}, [7], [['x', true]], [['1', 1]]])
    t.equal(decodeClusterRecord(JSON.stringify({ ...(JSON.parse(encoded) as object), [name]: value })), undefined)
  }
})
