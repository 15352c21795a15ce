import t from 'tap'
import { seededRandom, seedsToRun } from '#support/base.ts'
import { EARLIER_HISTORY, clusterId, hexId, index, memberId, term } from '../../base/index.ts'
import { type WitnessRecord, drawRecordNumber } from '../../core/raft/index.ts'
import { decodeRecord, encodeRecord } from './record.ts'
import { decodeTicket, encodeTicket } from './ticket.ts'

const ODD_VALUES = [null, -1, 0.5, 2 ** 53, '', 'FF', '0x1', 'f'.repeat(17), [], {}, true]

t.test('records and tickets come back as written, and no damaged one throws', async (t) => {
  for (const seed of seedsToRun(200)) {
    const random = seededRandom(seed)
    const [self, partner] = [memberId(random.uint64()), memberId(random.uint64())]
    const [id, nonce, at] = [drawRecordNumber(random), drawRecordNumber(random), index(random.below(2 ** 32))]
    const holder = random.pick(['free', 'new', self] as const)
    const record: WitnessRecord = {
      clusterId: clusterId(random.uint64()),
      owner: random.pick([undefined, EARLIER_HISTORY, `${seed}-00000000000000ff` as const]),
      id,
      term: term(seed),
      holder,
      index: at,
      nonce,
      ...(random.chance(50) && { marks: { [hexId(self)]: '"a"', [hexId(partner)]: '"b"' } }),
    }
    const ticket = { id, partner, index: at }
    const formats = [
      [{ url: 's3://b', ...record }, encodeRecord(record, 's3://b'), decodeRecord],
      [ticket, encodeTicket(self, ticket), (bytes: Uint8Array) => decodeTicket(self, bytes)],
    ] as const
    for (const [value, bytes, decode] of formats) {
      const fields = JSON.parse(Buffer.from(bytes).toString()) as object
      const odd = {
        ...fields,
        [random.pick(Object.keys(fields).filter((name) => name !== 'url'))]: random.pick(ODD_VALUES),
      }
      const damaged = [
        bytes.subarray(0, random.below(bytes.length - 2)),
        random.bytes(20),
        Buffer.from(JSON.stringify(odd)),
      ]
      t.strictSame(
        [bytes, ...damaged].map((one) => decode(one)),
        [value, undefined, undefined, undefined],
        `seed ${seed}`,
      )
    }
    if (decodeTicket(partner, encodeTicket(self, ticket)) !== undefined) t.fail("another member's ticket counts")
  }
})
