import t from 'tap'
import { seededRandom } from '#support/base.ts'
import { matches } from '#support/match.ts'
import { memorySource } from '../../storage/index.ts'
import { encodeRecord, isCorruption, type LogItem, readRecords } from './records.ts'

const { below } = seededRandom()

const payloadOf = (length: number): Buffer => Buffer.from(Array.from({ length }, () => below(256)))

const read = async (bytes: Uint8Array, blockBytes?: number): Promise<LogItem[]> => {
  const items: LogItem[] = []
  for await (const slice of readRecords(memorySource('x', bytes), 0, blockBytes)) items.push(...slice)
  return items
}

/** Text form of a record for comparisons; it leaves out the position. */
const describeItem = (item: LogItem): string =>
  isCorruption(item) ? 'damage' : `${item.kind} ${item.timeMs} ${Buffer.from(item.payload).toString('hex')}`

t.test('reads records back across block boundaries', async (t) => {
  const made = Array.from({ length: 60 }, (_, i) => encodeRecord(1 + below(5), 1.7e12 + i, payloadOf(below(90))))
  const bytes = Buffer.concat(made)
  const whole = await read(bytes)
  t.equal(whole.length, 60)
  t.notOk(whole.some(isCorruption))
  for (const blockBytes of [16, 17, 40, 100, 333])
    t.same((await read(bytes, blockBytes)).map(describeItem), whole.map(describeItem))
  t.same(await read(new Uint8Array(0)), [])
})

t.test('a truncated log gives all complete records and reports the rest as cut off', async (t) => {
  const made = Array.from({ length: 5 }, (_, i) => encodeRecord(2, i, payloadOf(30)))
  const bytes = Buffer.concat(made)
  for (let length = 0; length < bytes.length; length++) {
    const items = await read(bytes.subarray(0, length), 64)
    const count = Math.floor(length / 50)
    const isCut = length % 50 > 0
    if (items.length !== count + (isCut ? 1 : 0)) t.fail(`${length} bytes`)
    if (isCut)
      matches(t, items.at(-1), { position: count * 50, sizeBytes: length % 50, isCut: true }, `${length} bytes`)
  }
})

t.test('from corrupt bytes reads only records that were written and reports all others', async (t) => {
  const payloads = Array.from({ length: 12 }, () => payloadOf(below(60)))
  // A value that looks like a record must not be taken for one while its own record is intact.
  payloads.push(Buffer.from(encodeRecord(2, 9, payloadOf(10))))
  const made = payloads.map((payload, i) => encodeRecord(2, i, payload))
  const whole = Buffer.concat(made)
  const known = new Set([...(await read(whole)), ...(await read(payloads.at(-1)!))].map(describeItem))
  for (let round = 0; round < 4000; round++) {
    const parts: Buffer[] = [Buffer.from(whole)]
    const at = below(whole.length)
    const changes: (() => void)[] = [
      () => void (parts[0]![at]! ^= 1 << below(8)),
      () => void parts[0]!.subarray(at, at + below(80)).fill(0),
      () => void parts[0]!.subarray(at, at + below(80)).fill(0xb5),
      () => void parts.splice(0, 1, parts[0]!.subarray(0, at), parts[0]!.subarray(at + below(80))),
      () => void parts.splice(0, 1, parts[0]!.subarray(0, at), payloadOf(below(50)), parts[0]!.subarray(at)),
    ]
    for (let count = 1 + below(2); count > 0; count--) changes[below(changes.length)]!()
    const bytes = Buffer.concat(parts)
    const items = await read(bytes, 16 + below(200))
    let end = 0
    for (const item of items) {
      if (item.position !== end) t.fail(`round ${round}: a hole at ${end}`)
      end += isCorruption(item) ? item.sizeBytes : 20 + item.payload.length
      if (!isCorruption(item) && !known.has(describeItem(item))) t.fail(`round ${round}: ${describeItem(item)}`)
    }
    if (end !== bytes.length) t.fail(`round ${round}: ${end} of ${bytes.length} bytes`)
  }
})
